// Deprecated names from earlier releases, kept for source compatibility.

@available(*, deprecated, renamed: "Membership")
public typealias Configuration = Membership

extension PartitionState {
    @available(*, deprecated, renamed: "membership")
    public var configuration: Membership {
        get { membership }
        set { membership = newValue }
    }

    @available(*, deprecated, renamed: "init(membership:promised:purgeEpoch:)")
    public init(configuration: Membership, promised: Ballot, purgeEpoch: UInt64) {
        self.init(membership: configuration, promised: promised, purgeEpoch: purgeEpoch)
    }
}
