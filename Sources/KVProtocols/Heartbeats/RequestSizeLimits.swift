/// A node's limits on the size of requests, in bytes. Clients send a request to any node, so all should have the same.
package struct RequestSizeLimits: Hashable, Sendable, Codable {
    private let value: Int
    private let redisValue: Int
    private let body: Int

    package init(value: Int, redisValue: Int, body: Int) {
        self.value = value
        self.redisValue = redisValue
        self.body = body
    }

    private enum CodingKeys: String, CodingKey {
        case value = "max_value_bytes"
        case redisValue = "max_redis_value_bytes"
        case body = "max_body_bytes"
    }

    /// Describes the first limit in which the nodes differ; `nil` if they agree.
    package static func difference(among nodes: [(name: String, limits: RequestSizeLimits)]) -> String? {
        // The defaults of the later limits follow from the first.
        let settings: [(CodingKeys, KeyPath<Self, Int>)] = [
            (.value, \.value), (.redisValue, \.redisValue), (.body, \.body),
        ]
        for (setting, field) in settings {
            let sizes: [(name: String, bytes: Int)] = nodes.map { ($0.name, $0.limits[keyPath: field]) }
            guard let lowest = sizes.min(by: { $0.bytes < $1.bytes }),
                let highest = sizes.max(by: { $0.bytes < $1.bytes }), lowest.bytes != highest.bytes
            else { continue }
            return "\(setting.rawValue) is \(lowest.bytes) on \(lowest.name) but \(highest.bytes) on \(highest.name), "
                + "so only some nodes accept a large request. Set it for all nodes in cluster.limits instead"
        }
        return nil
    }
}
