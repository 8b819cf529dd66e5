/// The channels on which Redis Sentinel reports events. Clients reconnect to the addresses published there, so only the
/// server's own Redis listeners may publish to these channels.
package enum SentinelChannel {
    package static let switchMaster = Array("+switch-master".utf8)

    /// The reserved channels: those of Sentinel's events whose names start with `+` or `-`. The other events are not
    /// reserved, because an application may already use their names.
    private static let reserved = Set(
        """
        +switch-master +reset-master +slave +sentinel -dup-sentinel +sdown -sdown +odown -odown +new-epoch +tilt -tilt \
        +try-failover +elected-leader +selected-slave +promoted-slave +convert-to-slave +fix-slave-config \
        +failover-detected +failover-end +failover-end-for-timeout +failover-state-select-slave \
        +failover-state-reconf-slaves +slave-reconf-sent +slave-reconf-inprog +slave-reconf-done +replica-reconf-done
        """.split(separator: " ").map { Array($0.utf8) })

    package static func isReserved(_ channel: Bytes) -> Bool {
        (channel.first == UInt8(ascii: "+") || channel.first == UInt8(ascii: "-")) && reserved.contains(channel)
    }
}
