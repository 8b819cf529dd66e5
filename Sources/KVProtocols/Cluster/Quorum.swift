/// Quorum sizes: the number of members of a set that must agree, W for a write and R for a read.
///
/// `write(of:)` and `read(of:)` adapt W and R to the size of the set, so that every read quorum intersects every write
/// quorum.
public struct Quorum: Hashable, Sendable, Codable {
    public var write: Int
    public var read: Int

    /// The quorum that a disaster recovery uses for a set whose replicas date from different points in time. An
    /// acknowledged write may be on only one member, so a read needs a response from every member.
    public static let recovery = Quorum(write: 1, read: 255)

    /// Values below 1 are raised to 1.
    public init(write: Int, read: Int) {
        self.write = max(1, write)
        self.read = max(1, read)
    }

    /// The write quorum for a set of n members: W(n) = min(W, n).
    public func write(of members: Int) -> Int { min(write, members) }

    /// The read quorum for a set of n members: R(n) = max(n - W(n) + 1, min(R, n)).
    public func read(of members: Int) -> Int { max(members - write(of: members) + 1, min(read, members)) }

    /// The number of members that is both a read and a write quorum, as needed to elect a leader and to commit its
    /// writes.
    public func both(of members: Int) -> Int { max(write(of: members), read(of: members)) }
}
