/// The ID of a node, which the controller assigns. IDs are never reused. A node whose data directory was wiped, swapped
/// or rolled back gets a new ID, so that none of its earlier promises can count as a vote.
public struct NodeID: RawRepresentable, Hashable, Comparable, Sendable, Codable, CustomStringConvertible {
    public let rawValue: UInt32

    public init(rawValue: UInt32) { self.rawValue = rawValue }
    public init(_ rawValue: UInt32) { self.rawValue = rawValue }

    public init(from decoder: any Decoder) throws { rawValue = try UInt32(from: decoder) }
    public func encode(to encoder: any Encoder) throws { try rawValue.encode(to: encoder) }

    public static func < (left: NodeID, right: NodeID) -> Bool { left.rawValue < right.rawValue }
    public var description: String { String(rawValue) }
}

/// Identifies a partition, which is one of the equal ranges into which the slots are divided.
public struct PartitionID: RawRepresentable, Hashable, Comparable, Sendable, Codable, CustomStringConvertible {
    public let rawValue: UInt16

    public init(rawValue: UInt16) { self.rawValue = rawValue }
    public init(_ rawValue: UInt16) { self.rawValue = rawValue }

    public init(from decoder: any Decoder) throws { rawValue = try UInt16(from: decoder) }
    public func encode(to encoder: any Encoder) throws { try rawValue.encode(to: encoder) }

    public static func < (left: PartitionID, right: PartitionID) -> Bool { left.rawValue < right.rawValue }
    public var description: String { String(rawValue) }
}

/// The identity of a node, which it stores with its data and sends to the controller and to every peer.
public struct NodeIdentity: Hashable, Sendable, Codable {
    /// The cluster ID, which the controller chooses at random when the cluster is created.
    public var cluster: UInt64
    /// The node's ID, which the controller assigns at the node's first heartbeat.
    public var node: NodeID
    /// The name in the configuration file.
    public var name: String
    /// A random number that is chosen when the data directory is created. It distinguishes two directories with the
    /// same node name.
    public var incarnation: UInt64
    /// The number of times that a process has opened this data directory. It only increases, so a value below the last
    /// known value reveals a rolled-back directory.
    public var boot: UInt64

    public init(cluster: UInt64, node: NodeID, name: String, incarnation: UInt64, boot: UInt64) {
        self.cluster = cluster
        self.node = node
        self.name = name
        self.incarnation = incarnation
        self.boot = boot
    }
}
