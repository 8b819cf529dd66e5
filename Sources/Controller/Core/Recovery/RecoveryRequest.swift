/// An operator's options for a recovery.
public struct RecoveryRequest: Hashable, Sendable {
    /// Whether to continue although the newest writes of some partitions may be missing.
    public var acceptsLoss: Bool
    /// The names of nodes whose data directories were restored from copies. The recovery detects such a node
    /// automatically only if another node remembers the directory's newer state; otherwise the operator must name it
    /// here.
    public var restored: [String]
    /// Whether this is a dry run, which only reports the plan.
    public var isDryRun: Bool
    /// The names of nodes to trust although no known member lists them in its cluster map. They can become members.
    public var included: [String] = []
    /// The names of nodes whose responses and data are to be ignored.
    public var excluded: [String] = []
    /// The names of nodes that the operator has confirmed are stopped. `acceptsLoss` implies this for all nodes.
    public var stopped: [String] = []
    /// The ID of the plan that the operator has read. Without it, `acceptsLoss` accepts any loss.
    public var plan: String?

    public init(acceptsLoss: Bool = false, restored: [String] = [], isDryRun: Bool = false) {
        self.acceptsLoss = acceptsLoss
        self.restored = restored
        self.isDryRun = isDryRun
    }
}
