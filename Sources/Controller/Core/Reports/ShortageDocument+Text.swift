package import KVDocuments
import KVEssentials
import KVPlacement
import KVProtocols

extension ShortageDocument {
    private static let maximumListed: Int = 32

    /// Returns `nil` if no partition is waiting for space.
    init?(_ shortage: SpaceShortage, _ view: ClusterView) {
        guard !shortage.partitions.isEmpty else { return nil }
        self.init(partitions: shortage.partitions.sorted(), nodes: shortage.nodes.map(view.name).sorted())
    }

    /// A message that lists the partitions and the nodes that lack space.
    /// - Parameter verb: such as `would wait`.
    package func message(_ verb: String) -> String {
        let listed: String = Wording.ranges(Array(partitions.prefix(Self.maximumListed)))
        let more: String =
            partitions.count > Self.maximumListed ? " and \(partitions.count - Self.maximumListed) more" : ""
        return "\(partitions.count == 1 ? "Partition" : "Partitions") \(listed)\(more) \(verb) for disk space on "
            + "\(Wording.list(nodes)). Add a node, enlarge the disks, or delete keys"
    }
}
