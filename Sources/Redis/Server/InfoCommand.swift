import KVRedisCommands
import KVRedisExecutor
import KVSystem
import Synchronization

/// Implements the INFO command. It omits the Redis fields for which this server has no meaningful value.
struct InfoCommand {
    private typealias Fields = [(name: String, value: any CustomStringConvertible)]

    private enum Section: String, CaseIterable {
        case server, clients, memory, persistence, stats, replication, cpu, commandstats, cluster, keyspace

        var title: String { self == .cpu ? "CPU" : rawValue.prefix(1).uppercased() + rawValue.dropFirst() }
    }

    private static let maximumArguments: Int = 128
    private static let totalSystemMemoryBytes: Int? = MachineMemory.limitBytes

    private let sections: [Section]
    private let listener: Listener
    private let isSentinel: Bool

    init(_ arguments: [Bytes], _ session: Session, _ listener: Listener) {
        let requestedSections: Set<String> = Set(arguments.dropFirst().prefix(Self.maximumArguments).map(\.keyword))
        let isAll: Bool = !requestedSections.isDisjoint(with: ["all", "everything"])
        let isDefault: Bool = requestedSections.isEmpty || requestedSections.contains("default")
        sections = Section.allCases.filter {
            isAll || isDefault && $0 != .commandstats || requestedSections.contains($0.rawValue)
        }
        self.listener = listener
        isSentinel = session.activity.isSentinelClient
    }

    /// Returns the action that replies to INFO. Health checks use INFO too, so the action does not wait for fresh key
    /// counts while there is no leader. It detects this from an empty list of listeners, which means that the last poll
    /// of the leader failed.
    func action(version: ProtocolVersion) -> Action {
        guard sections.contains(.keyspace) else { return .reply(reply().encoded(as: version)) }
        return .deferred { finish in
            guard !listener.databaseClient.listeners.isEmpty else {
                return finish(replyWithCachedCounts().encoded(as: version))
            }
            listener.databaseClient.census.refresh { finish(reply().encoded(as: version)) }
        }
    }

    /// Returns the reply with the cached key counts, without waiting for a new count.
    func replyWithCachedCounts() -> Reply {
        if sections.contains(.keyspace), !listener.isCutOffFromQuorum { listener.databaseClient.census.refresh() }
        return reply()
    }

    private func reply() -> Reply {
        let parts: [String] = sections.map { section in
            "# \(section.title)\r\n" + fields(of: section).map { "\($0.name):\($0.value.description)\r\n" }.joined()
        }
        return .verbatim(format: Array("txt".utf8), Array(parts.joined(separator: "\r\n").utf8))
    }

    private func fields(of section: Section) -> Fields {
        switch section {
        case .server: return server
        case .clients:
            return [
                ("connected_clients", listener.connections.count),
                ("blocked_clients", listener.databaseClient.blockedCount),
                ("maxclients", listener.settings.maximumConnections),
            ]
        case .memory: return memory
        case .persistence:
            return [("loading", 0), ("rdb_bgsave_in_progress", 0), ("aof_enabled", 1), ("aof_rewrite_in_progress", 0)]
        case .stats: return statistics
        case .replication:
            let role: Fields =
                listener.isCutOffFromQuorum
                ? [("role", "slave"), ("master_link_status", "down")] : [("role", "master")]
            return role + [("connected_slaves", 0), ("master_repl_offset", 0)]
        case .cpu:
            let usage: ProcessUsage = ProcessUsage()
            return [
                ("used_cpu_sys", Self.decimal(usage.systemMicroseconds, places: 6)),
                ("used_cpu_user", Self.decimal(usage.userMicroseconds, places: 6)),
            ]
        case .commandstats:
            return listener.statistics.calls.sorted { $0.key < $1.key }.map { name, calls in
                let mean: String = Self.decimal(Int(calls.microseconds) * 100 / calls.count, places: 2)
                return ("cmdstat_\(name)", "calls=\(calls.count),usec=\(calls.microseconds),usec_per_call=\(mean)")
            }
        case .cluster: return [("cluster_enabled", 0)]
        case .keyspace:
            return listener.databaseClient.census.counts.enumerated().filter { $1.keys > 0 }.map { number, count in
                ("db\(number)", "keys=\(count.keys),expires=\(count.expiringKeys),avg_ttl=\(count.averageTTL)")
            }
        }
    }

    private var server: Fields {
        let uptime: UInt64 = (listener.now - listener.startedAt) / 1_000
        return [
            ("redis_version", ServerCommands.redisVersion), ("server_name", "kvstore"),
            ("redis_mode", isSentinel ? "sentinel" : "standalone"), ("os", "Linux"), ("arch_bits", Int.bitWidth),
            ("process_id", ProcessUsage.processID), ("run_id", ServerCommands.runID(listener)),
            ("tcp_port", listener.settings.port), ("server_time_usec", listener.wallMilliseconds * 1_000),
            ("uptime_in_seconds", uptime), ("uptime_in_days", uptime / 86_400),
        ]
    }

    /// The memory fields, which describe the node's whole process.
    private var memory: Fields {
        let used: (resident: Int, anonymous: Int)? = ProcessUsage().memory
        let sizes: [(String, Int?)] = [
            ("used_memory", used?.anonymous), ("used_memory_rss", used?.resident),
            ("total_system_memory", Self.totalSystemMemoryBytes), ("maxmemory", 0),
        ]
        let sizeFields: Fields = sizes.flatMap { name, bytes -> Fields in
            bytes.map { [(name, $0), (name + "_human", Self.humanReadable($0))] } ?? []
        }
        let buffers: Int = listener.metrics.bufferBytes.load(ordering: .relaxed)
        return sizeFields + [("maxmemory_policy", "noeviction"), ("mem_clients_normal", buffers)]
    }

    private var statistics: Fields {
        let (totals, subscriptions) = (listener.statistics, listener.databaseClient.subscriptions)
        return [
            ("total_connections_received", totals.connections), ("total_commands_processed", totals.commands),
            ("instantaneous_ops_per_sec", totals.commandsPerSecond), ("total_net_input_bytes", totals.inputBytes),
            ("total_net_output_bytes", totals.outputBytes), ("rejected_connections", totals.rejectedConnections),
            ("evicted_keys", 0), ("pubsub_channels", subscriptions.channelCount),
            ("pubsub_patterns", subscriptions.patternCount),
        ]
    }

    /// Formats a fixed-point number: 1234 with 2 `places` gives `12.34`.
    private static func decimal(_ number: Int, places: Int) -> String {
        let digits: String = String(repeating: "0", count: max(places + 1 - String(number).count, 0)) + String(number)
        return "\(digits.dropLast(places)).\(digits.suffix(places))"
    }

    private static func humanReadable(_ bytes: Int) -> String {
        let units: [(name: String, bytes: Int)] = [("T", 1 << 40), ("G", 1 << 30), ("M", 1 << 20), ("K", 1 << 10)]
        guard let unit = units.first(where: { bytes >= $0.bytes }) else { return "\(bytes)B" }
        return decimal(bytes * 100 / unit.bytes, places: 2) + unit.name
    }
}
