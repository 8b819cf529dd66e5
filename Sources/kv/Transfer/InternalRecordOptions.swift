import ArgumentParser
import KVProtocols

/// The `--internal` flag (`treatsAsOrdinaryKeys`), which makes a command treat the internal records of Redis databases
/// as ordinary keys.
struct InternalRecordOptions: ParsableArguments {
    @Flag(
        name: .customLong("internal"),
        help: "Treat the internal records of Redis databases as ordinary keys. Changing them can corrupt a database.")
    var treatsAsOrdinaryKeys: Bool = false

    /// Whether a command that reads the keys with this prefix omits internal records. It does not if the prefix selects
    /// them explicitly, as `{jobs}!p/` does.
    func hidesInternalRecords(under prefix: String?) -> Bool {
        !treatsAsOrdinaryKeys && RedisRecordName.mayCoverDatabases(prefix ?? "")
    }
}
