import KVNode
import KVOperations
import KVProtocols
import KVRedisCommands
import KVRedisExecutor
import KVStorage
import Synchronization

/// The Redis listener's side of the node that leads the database, without sockets.
final class RedisHost: ClientHost {
    private static let database: String = "cost"

    private final class Replies: Sendable {
        let arrived = Mutex<[(id: Int, reply: ApplicationReply)]>([])
    }

    private(set) lazy var client = DatabaseClient(
        host: self,
        settings: DatabaseClient.Settings(
            database: Self.database, listenerID: 1, address: "n:3", timeout: 5_000, maximumValueBytes: 1 << 20))
    private let cluster: Cluster
    private let partition: PartitionID
    private let replies = Replies()
    private var completions: [Int: (ApplicationReply) -> Void] = [:]
    private var calls: Int = 0
    private var due: UInt64 = 0

    init(_ cluster: Cluster) throws {
        guard let layout = KeyLayout(database: Self.database) else { throw Failure("the database's name is invalid") }
        self.cluster = cluster
        partition = layout.rootKey.partition(of: Cluster.partitions)
    }

    var now: UInt64 { cluster.clock.monotonicMilliseconds() }
    var wallMilliseconds: UInt64 { cluster.clock.wallMilliseconds() }

    func schedule(after milliseconds: UInt64) { due = min(due, now + milliseconds) }

    func call(_ message: Bytes, timeout: UInt64, completion: @escaping (ApplicationReply) -> Void) {
        calls += 1
        completions[calls] = completion
        cluster.leader(of: partition).call(partition, message, timeout: timeout) { [replies, calls] reply in
            replies.arrived.withLock { $0.append((calls, reply)) }
        }
    }

    func step() {
        for (id, reply) in replies.arrived.withLock({ exchange(&$0, with: []) }) {
            completions.removeValue(forKey: id)?(reply)
        }
        guard now >= due else { return }
        due = .max
        client.advance()
    }
}
