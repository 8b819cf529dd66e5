/// The replication factor and the quorum sizes: a partition has N replicas, of which W must agree on a write and R on a
/// read.
///
/// R + W > N guarantees that every read quorum intersects every write quorum. A member set of n nodes uses
/// `writeQuorum(of: n)` and `readQuorum(of: n)`, which preserve that property for every n.
public struct ReplicationPolicy: Hashable, Sendable, Codable {
    public let replicas: Int
    public let write: Int
    public let read: Int

    /// The default policy: three replicas, with quorums of two.
    public static let standard = ReplicationPolicy(unchecked: 3, 2, 2)

    /// - Throws: a `PolicyError` with the violated rule and the offending numbers.
    public init(replicas: Int, write: Int, read: Int) throws(PolicyError) {
        guard 1...9 ~= replicas else { throw .replicas(replicas) }
        guard 1...replicas ~= write else { throw .write(write, replicas: replicas) }
        guard 1...replicas ~= read else { throw .read(read, replicas: replicas) }
        guard read + write > replicas else { throw .disjoint(read: read, write: write, replicas: replicas) }
        self.init(unchecked: replicas, write, read)
    }

    private init(unchecked replicas: Int, _ write: Int, _ read: Int) {
        self.replicas = replicas
        self.write = write
        self.read = read
    }

    public var quorum: Quorum { Quorum(write: write, read: read) }

    /// The write quorum for a set of n members: W(n) = min(W, n).
    public func writeQuorum(of members: Int) -> Int { quorum.write(of: members) }

    /// The read quorum for a set of n members: R(n) = max(n - W(n) + 1, min(R, n)).
    public func readQuorum(of members: Int) -> Int { quorum.read(of: members) }

    private enum CodingKeys: String, CodingKey {
        case replicas
        case write = "write_quorum"
        case read = "read_quorum"
    }

    public init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        try self.init(
            replicas: container.decode(Int.self, forKey: .replicas),
            write: container.decode(Int.self, forKey: .write),
            read: container.decode(Int.self, forKey: .read))
    }
}

/// The reason that a policy is invalid. `description` explains how to fix it.
public enum PolicyError: Error, Hashable, Sendable, CustomStringConvertible {
    case replicas(Int)
    case write(Int, replicas: Int)
    case read(Int, replicas: Int)
    /// A read quorum and a write quorum might have no replica in common.
    case disjoint(read: Int, write: Int, replicas: Int)

    public var description: String {
        switch self {
        case .replicas(let count): "replicas is \(count); use 1 to 9"
        case .write(let count, let replicas):
            "write_quorum is \(count) with \(replicas) replicas; use 1 to \(replicas)"
        case .read(let count, let replicas):
            "read_quorum is \(count) with \(replicas) replicas; use 1 to \(replicas)"
        case .disjoint(let read, let write, let replicas):
            "read_quorum \(read) + write_quorum \(write) must be more than replicas \(replicas), "
                + "or a read could miss the newest write; raise one of them"
        }
    }
}
