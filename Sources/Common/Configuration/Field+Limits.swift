internal import KVProtocols

/// The defaults and checks of a node's limits.
extension Field {
    /// The lowest `max_value_bytes` with which a node can have a Redis listener. Redis collections are stored in pages.
    /// Each page is one value, and must fit within that limit.
    private static let minimumRedisValueBytes: Int = 65_536

    /// Completes this node's `limits`. The default sizes are derived from `max_value_bytes`, so that a user can raise
    /// that limit without adjusting the others.
    func completeLimits(inheriting shared: Field, _ problems: inout ProblemLog) {
        let limits: Field = self["limits"]
        for limit in shared.children { limits[limit.name].inherit(from: limit) }
        let (maxValue, maxRedisValue) = (limits["max_value_bytes"], limits["max_redis_value_bytes"])
        let (body, overlay) = (limits["max_body_bytes"], limits["overlay_bytes"])
        let segment: Field = limits["journal_segment_bytes"]
        guard let value = maxValue.integer, let overlayBytes = overlay.setDefault(max(64 << 20, 4 * value)),
            let redisValue = maxRedisValue.setDefault(
                min(ValueLimits.defaults.redis, maxValue.isWritten ? value : .max, overlayBytes / 2))
        else { return }
        body.setDefault(2 * value + (1 << 20))
        segment.setDefault(max(16 << 20, 2 * value))

        // Base64 encodes three bytes as four, and the surrounding JSON needs additional space.
        body.checkMinimum(value + value / 3 + 1024, "a value of max_value_bytes \(value) in base64", &problems)
        overlay.checkMinimum(2 * value, "two values of max_value_bytes \(value)", &problems)
        overlay.checkMinimum(2 * redisValue, "two values of max_redis_value_bytes \(redisValue)", &problems)
        segment.checkMinimum(value + 65_536, "one value of max_value_bytes \(value) and its frame", &problems)
        if !self["redis"].validChildren.isEmpty {
            let smallest: Field = value < Self.minimumRedisValueBytes ? maxValue : maxRedisValue
            smallest.checkMinimum(Self.minimumRedisValueBytes, "a Redis listener", &problems)
        }
        checkMemory(overlayBytes: overlayBytes, &problems)
    }

    private func checkMemory(overlayBytes: Int, _ problems: inout ProblemLog) {
        let needs = MemoryPlan.Components(
            overlayBytes: overlayBytes, hasControlPort: self["control_listen"].isWritten,
            redisDatabases: self["redis"].children.compactMap { $0["database"].string })
        let redis: String = needs.redisDatabases > 0 ? ", \(needs.redisCommandBytes) for Redis commands" : ""
        let buffers: Int = needs.minimumBytes - needs.writeBufferBytes - needs.redisCommandBytes
        self["limits"]["memory_bytes"].checkMinimum(
            needs.minimumBytes,
            "this node, which needs \(needs.writeBufferBytes) bytes for twice overlay_bytes\(redis) and \(buffers) "
                + "for clients' buffers", &problems)
    }

    private func checkMinimum(_ minimum: Int, _ purpose: String, _ problems: inout ProblemLog) {
        guard let integer, integer < minimum else { return }
        problems.report(self, "\(integer) is too small for \(purpose); use at least \(minimum)")
        value = nil
    }
}
