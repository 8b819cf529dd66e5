import KVProtocols
import KVRedisCommands

/// Runs each command as its own group commit over a dictionary.
final class MemoryDatabase: RecordSource, CommandEnvironment {
    let layout = KeyLayout(database: "test")!
    let cursors = CursorTable(seed: 1)
    var scriptEngine: (any ScriptEngine)?
    var records: [Key: Record] = [:]
    var limits = CommandLimits()
    var now: UInt64 = 1_700_000_000_000
    var database = 0
    var version = ProtocolVersion.resp2
    /// The numbers of records that the last group commit read and wrote.
    private(set) var reads = 0
    private(set) var writes = 0
    /// The number of batches in which it read them.
    private(set) var readBatches = 0
    private var sequence: UInt64 = 0

    func waiterCount(for key: Bytes, in database: Int, type: ValueType, group: Bytes?, before ticket: UInt64?) -> Int {
        0
    }
    var subscriberCountsByPattern: [Bytes: Int] { [:] }
    var subscriberCountsByListener: [[Topic: Int]] { [] }

    func read(_ keys: [Key]) -> [Record?] {
        reads += keys.count
        readBatches += 1
        return keys.map { records[$0] }
    }

    func scan(prefix: Bytes, after: Key?, limit: Int) -> (keys: [Key], resumeAfter: Key?) {
        let live = records.filter { $0.key.hasPrefix(prefix) && ($0.value.expiresAt == 0 || $0.value.expiresAt > now) }
        let keys = live.keys.filter { key in after.map { $0 < key } ?? true }.sorted()
        return (Array(keys.prefix(limit)), keys.count > limit ? keys[limit - 1] : nil)
    }

    /// Stores the writes of `body`, unless it throws.
    func commit<Result>(_ body: (CommandContext) throws -> Result) rethrows -> Result {
        sequence += 1
        (reads, writes, readBatches) = (0, 0, 0)
        let set = RecordSet(source: self, now: now, limits: limits)
        let keyspace = Keyspace(records: set, layout: layout, seed: sequence << 32)
        let context = CommandContext(keyspace: keyspace, environment: self, database: database, version: version)
        let result = try body(context)
        database = context.database
        writes = set.writes.count
        let stamp = Version(ballot: .zero, sequence: sequence)
        for (key, value) in set.writes {
            records[key] = value.map { Record(key: key, version: stamp, value: $0.bytes, expiresAt: $0.expiresAt) }
        }
        return result
    }

    @discardableResult
    func run(_ arguments: [Bytes]) -> Reply {
        do {
            return try commit { try $0.call(CommandTable.resolve(arguments), arguments) }
        } catch {
            return ((error as? CommandAbort)?.error ?? error as! CommandError).reply
        }
    }

    @discardableResult
    func callAsFunction(_ arguments: any CustomStringConvertible...) -> Reply {
        run(arguments.map { Array($0.description.utf8) })
    }
}
