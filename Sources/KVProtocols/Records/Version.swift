/// Identifies one leadership of a partition, like a term in Raft, and authorizes that leader to write. Ballots are
/// totally ordered and never reused.
public struct Ballot: Hashable, Comparable, Sendable, Codable, CustomStringConvertible {
    public var counter: UInt64
    public var node: NodeID

    public static let zero = Ballot(counter: 0, node: NodeID(0))

    public init(counter: UInt64, node: NodeID) {
        self.counter = counter
        self.node = node
    }

    public static func < (left: Ballot, right: Ballot) -> Bool {
        left.counter != right.counter ? left.counter < right.counter : left.node < right.node
    }

    public var description: String { "\(counter).\(node)" }
}

/// Orders the records of a key. It consists of the ballot of the leader that wrote the record, and that leader's
/// sequence number. The text form `counter.node.sequence` is the ETag.
public struct Version: Hashable, Comparable, Sendable, Codable, CustomStringConvertible {
    public var ballot: Ballot
    public var sequence: UInt64

    /// Lower than the version of every record.
    public static let zero = Version(ballot: .zero, sequence: 0)

    public init(ballot: Ballot, sequence: UInt64) {
        self.ballot = ballot
        self.sequence = sequence
    }

    /// Parses the text form; `nil` for any other text.
    public init?(_ text: some StringProtocol) {
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count == 3, let counter = UInt64(parts[0]), let node = UInt32(parts[1]),
            let sequence = UInt64(parts[2])
        else { return nil }
        self.init(ballot: Ballot(counter: counter, node: NodeID(node)), sequence: sequence)
    }

    public static func < (left: Version, right: Version) -> Bool {
        left.ballot != right.ballot ? left.ballot < right.ballot : left.sequence < right.sequence
    }

    public var description: String { "\(ballot).\(sequence)" }

    /// The three numbers, each padded with zeros to 20 digits. These 60 digits compare as text in the order of the
    /// versions, so a fencing token fits one text column in SQL. The store does not accept this form in conditions.
    public var fixedWidth: String {
        ["\(ballot.counter)", "\(ballot.node)", "\(sequence)"]
            .map { String(repeating: "0", count: 20 - $0.count) + $0 }.joined()
    }
}
