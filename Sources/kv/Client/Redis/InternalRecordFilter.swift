import ArgumentParser
import KVClient
import KVDocuments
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

extension KeyReader {
    /// - Parameter writesInternalRecords: whether servers let `client` write the internal records of Redis databases.
    init(_ target: TargetOptions, node: String? = nil, writesInternalRecords: Bool) {
        client = target.client(node: node, writesInternalRecords: writesInternalRecords)
        self.target = target
        self.node = node
    }

    func allowingInternalRecords() -> KeyReader { KeyReader(target, node: node, writesInternalRecords: true) }
}

/// Removes the internal records of Redis databases from a command's output.
struct InternalRecordFilter: Sendable {
    let reader: KeyReader

    static func isInternalRecord(_ key: String, value: [UInt8]?) -> Bool {
        guard let name = RedisRecordName(key) else { return false }
        return name.section == .root ? RedisRecordValue.hasEnvelope(value ?? []) : name.isUnmistakablyInternal
    }

    /// Advances a cursor past the section of internal records that it points into, because a section may have millions
    /// of records.
    static func skippingInternalRecords(_ cursor: String) -> String {
        guard let name = KeyReader.key(of: cursor).flatMap({ RedisRecordName($0) }), name.isUnmistakablyInternal,
            let section = name.section
        else { return cursor }
        // After the section's prefix, the key of an internal record continues with a hexadecimal digit, so "g" sorts
        // after all of them.
        return KeyReader.cursor(after: name.database + section.rawValue + "g")
    }

    func apply(to page: KeysDocument) async throws -> KeysDocument {
        var visible: KeysDocument = page
        visible.keys = []
        for entry in page.keys {
            var value: [UInt8]?
            if RedisRecordName(entry.key)?.section == .root { value = try await reader.get(entry.key)?.bytes }
            if !Self.isInternalRecord(entry.key, value: value) { visible.keys.append(entry) }
        }
        visible.nextCursor = page.nextCursor.map(Self.skippingInternalRecords)
        return visible
    }

    /// Counts the keys that are not internal records. It lists them, because the server's count cannot skip the range
    /// of internal records.
    func count(_ prefix: String?, in range: RangeOptions? = nil) async throws -> Int {
        let progress: ProgressBar = ProgressBar()
        defer { progress.erase() }
        var (total, cursor): (Int, String?) = (0, nil)
        repeat {
            let page: KeysDocument = try await apply(
                to: reader.list(prefix, cursor: cursor, range?.parameters ?? []).page)
            (total, cursor) = (total + page.keys.count, page.nextCursor)
            progress.show("counted", UInt64(total), of: 0)
        } while cursor != nil
        return total
    }
}
