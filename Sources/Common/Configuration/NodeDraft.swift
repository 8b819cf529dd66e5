internal import KVProtocols

/// One element of `nodes` during validation. An invalid setting is `nil`, and its problem has been reported.
struct NodeDraft {
    private(set) var name: Located<String>?
    private(set) var server: ServerDraft
    private(set) var peerListen: Located<NetworkAddress>?
    private(set) var peerAdvertise: Located<NetworkAddress>?
    let control: ControlPortDraft
    let redis: [RedisDraft]
    private(set) var zone: Located<String>?
    private(set) var weight: Located<Int>?
    private var httpThreads: Located<Int>?
    private(set) var limits: LimitsConfiguration?

    static let keys =
        ["name", "peer_listen", "peer_advertise", "zone", "weight", "limits"] + ServerDraft.keys + ControlPortDraft.keys
        + ["redis", "http_threads"]

    /// - Parameter inherited: the cluster's limits, which apply unless the node sets its own.
    init(
        _ fields: Fields, scheme: String, limits inherited: Fields?, factories: [BackendFactory],
        _ problems: inout ProblemLog
    ) {
        name = ClusterDraft.readName(fields, &problems)
        server = ServerDraft(fields, scheme: scheme, factories: factories, &problems)
        control = ControlPortDraft(fields, nodeAddress: server.advertise?.value, scheme: scheme, &problems)
        peerListen = ServerDraft.readListenAddress("peer_listen", fields, &problems)
        peerAdvertise = ServerDraft.readAdvertisedAddress(
            "peer_advertise", defaultingTo: peerListen, "peer_listen", fields, &problems)
        redis = RedisDraft.readAll(in: fields, &problems)
        zone = NodeDraft.readZone(fields, &problems)
        weight = fields.integer("weight", in: 1...10_000, default: 100, &problems)
        if fields.jsonNode("http_threads") != nil {
            httpThreads = fields.integer("http_threads", in: 0...64, default: 0, &problems)
        }
        guard let own = fields.object("limits", knownNames: Self.limitKeys, &problems) else { return }
        limits = NodeDraft.readLimits(
            own.inheriting(inherited), hasControlPort: control.value != nil, redis: redis, &problems)
    }

    var value: NodeConfiguration? {
        guard let name, let listen = server.listen, let peerListen, let advertise = server.advertise,
            let peerAdvertise, let publicURL = server.publicURL, let zone, let weight,
            let backend = server.backend.value, let limits, let log = server.log
        else { return nil }
        return NodeConfiguration(
            name: name.value, listen: listen.value, peerListen: peerListen.value, advertise: advertise.value,
            peerAdvertise: peerAdvertise.value, publicURL: publicURL.value, control: control.value,
            redis: redis.compactMap(\.value), zone: zone.value,
            weight: weight.value, httpThreads: httpThreads?.value, backend: backend, limits: limits, log: log)
    }

    private static func readZone(_ fields: Fields, _ problems: inout ProblemLog) -> Located<String>? {
        guard fields.jsonNode("zone") != nil else { return fields.defaulted("zone", "") }
        let expected = "1 to 63 characters of a-z A-Z 0-9 - _ ., or up to four such names separated by /"
        return fields.parsed("zone", expected: expected, &problems) { text in
            let levels = text.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
            let hasValidCharacters = levels.joined().allSatisfy { byte in
                UInt8(ascii: "a")...UInt8(ascii: "z") ~= byte | 0x20 || UInt8(ascii: "0")...UInt8(ascii: "9") ~= byte
                    || byte == UInt8(ascii: "-") || byte == UInt8(ascii: "_") || byte == UInt8(ascii: ".")
            }
            return hasValidCharacters && levels.count <= 4 && levels.allSatisfy({ 1...63 ~= $0.count }) ? text : nil
        }
    }
}

// MARK: Limits

extension NodeDraft {
    static let limitKeys = [
        "max_value_bytes", "max_body_bytes", "overlay_bytes", "journal_segment_bytes", "max_inflight",
        "scrub_bytes_per_second", "scrub_interval_ms", "disk_reserve_bytes", "max_streams", "keep_alive_ms",
        "memory_bytes", "max_redis_value_bytes", "redis_script_timeout_ms",
    ]

    private static let mebibyte = 1 << 20

    /// Reads `limits`. The default sizes are derived from `max_value_bytes`, so that a user can raise that limit
    /// without adjusting the others.
    private static func readLimits(
        _ fields: Fields, hasControlPort: Bool, redis: [RedisDraft], _ problems: inout ProblemLog
    ) -> LimitsConfiguration? {
        let maxValue = fields.integer("max_value_bytes", in: 1...64 * mebibyte, default: mebibyte, &problems)
        let valueLimit = maxValue?.value ?? mebibyte
        let body = fields.integer(
            "max_body_bytes", in: 4096...256 * mebibyte, default: 2 * valueLimit + mebibyte, &problems)
        let overlay = fields.integer(
            "overlay_bytes", in: mebibyte...65536 * mebibyte, default: max(64 * mebibyte, 4 * valueLimit), &problems)
        let segment = fields.integer(
            "journal_segment_bytes", in: mebibyte...1024 * mebibyte, default: max(16 * mebibyte, 2 * valueLimit),
            &problems
        )
        let inflight = fields.integer("max_inflight", in: 1...65536, default: 4096, &problems)
        let scrub = fields.integer(
            "scrub_bytes_per_second", in: 0...1024 * mebibyte, default: 4 * mebibyte, &problems)
        let scrubInterval = fields.integer("scrub_interval_ms", in: 100...604_800_000, default: 30_000, &problems)
        let reserve = fields.integer(
            "disk_reserve_bytes", in: 0...1 << 50, default: DiskReserve.defaultBytes, &problems)
        let streams = fields.integer(
            "max_streams", in: 1...1_048_576, default: LimitsConfiguration.defaultMaxStreams, &problems)
        let keepAlive = fields.integer("keep_alive_ms", in: 1_000...3_600_000, default: 120_000, &problems)
        let memory = fields.integer("memory_bytes", in: mebibyte...1 << 50, default: 0, &problems)
        let scriptTimeout = fields.integer(
            "redis_script_timeout_ms", in: 10...60_000, default: RedisDraft.defaultScriptTimeoutMilliseconds, &problems)
        // The default of `max_redis_value_bytes` is capped at `max_value_bytes` if that is set explicitly, and at half
        // of `overlay_bytes`.
        let inheritedValueLimit: Int = fields.jsonNode("max_value_bytes") == nil ? .max : valueLimit
        let maxRedisValue = fields.integer(
            "max_redis_value_bytes", in: 1...ValueLimits.defaults.redis,
            default: min(ValueLimits.defaults.redis, inheritedValueLimit, (overlay?.value ?? .max) / 2), &problems)
        guard let maxValue, let body, let overlay, let segment, let inflight, let scrub, let scrubInterval, let reserve,
            let streams, let keepAlive, let memory, let scriptTimeout, let maxRedisValue
        else { return nil }
        let components = MemoryPlan.Components(
            overlayBytes: overlay.value, hasControlPort: hasControlPort, redis: redis.compactMap(\.value))

        let sizeChecks = [
            // Base64 encodes three bytes as four, and the surrounding JSON needs additional space.
            checkMinimum(
                valueLimit + valueLimit / 3 + 1024, body, "a value of max_value_bytes \(valueLimit) in base64",
                &problems),
            checkMinimum(2 * valueLimit, overlay, "two values of max_value_bytes \(valueLimit)", &problems)
                && checkMinimum(
                    2 * maxRedisValue.value, overlay, "two values of max_redis_value_bytes \(maxRedisValue.value)",
                    &problems),
            checkMinimum(
                valueLimit + 65536, segment, "one value of max_value_bytes \(valueLimit) and its frame", &problems),
            redis.isEmpty
                || [maxValue, maxRedisValue].allSatisfy {
                    checkMinimum(RedisDraft.minimumValueBytes, $0, "a Redis listener", &problems)
                },
            memory.value == 0
                || checkMinimum(components.minimumBytes, memory, describeMemoryNeeds(of: components), &problems),
        ]
        guard sizeChecks.allSatisfy({ $0 }) else { return nil }
        return LimitsConfiguration(
            maxValueBytes: maxValue.value, maxBodyBytes: body.value, overlayBytes: overlay.value,
            journalSegmentBytes: segment.value, maxInflight: inflight.value,
            scrubBytesPerSecond: scrub.value, scrubInterval: .milliseconds(scrubInterval.value),
            diskReserveBytes: reserve.value, maxStreams: streams.value, keepAlive: .milliseconds(keepAlive.value),
            memoryBytes: memory.value == 0 ? nil : memory.value, maxRedisValueBytes: maxRedisValue.value,
            redisScriptTimeout: .milliseconds(scriptTimeout.value))
    }

    private static func describeMemoryNeeds(of components: MemoryPlan.Components) -> String {
        let redis = components.redisDatabases > 0 ? ", \(components.redisCommandBytes) for Redis commands" : ""
        let buffers = components.minimumBytes - components.writeBufferBytes - components.redisCommandBytes
        return
            "this node, which needs \(components.writeBufferBytes) bytes for twice overlay_bytes\(redis) and \(buffers) "
            + "for clients' buffers"
    }

    /// Returns whether `field` is at least `minimum`. If not, reports that it is too small for `purpose`.
    private static func checkMinimum(
        _ minimum: Int, _ field: Located<Int>, _ purpose: String, _ problems: inout ProblemLog
    ) -> Bool {
        guard field.value < minimum else { return true }
        problems.report(field, "\(field.value) is too small for \(purpose); use at least \(minimum)")
        return false
    }
}
