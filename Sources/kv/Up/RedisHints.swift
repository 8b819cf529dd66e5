import KVConfiguration

/// Describes how to reach the Redis databases of a configuration.
enum RedisHints {
    /// Returns the listeners of each database, in the order of the configuration file.
    static func databases(of cluster: ClusterConfiguration) -> [(name: String, listeners: [RedisConfiguration])] {
        let listeners = cluster.nodes.flatMap(\.redis)
        var remainingByDatabase = Dictionary(grouping: listeners, by: \.database)
        return listeners.compactMap { first in
            remainingByDatabase.removeValue(forKey: first.database).map { (first.database, $0) }
        }
    }

    /// Returns two lines to print for each database: its addresses, and a `redis-cli` command that connects to it.
    static func lines(of cluster: ClusterConfiguration) -> [String] {
        databases(of: cluster).flatMap { name, listeners in
            let addresses = listeners.map(\.advertise)
            var command = "redis-cli -h \(addresses[0].host) -p \(addresses[0].port)"
            if let directory = cluster.securityDirectory {
                // Other users of the machine can see arguments, so the token goes into the environment.
                let (token, caCertificate) = (shellWord(directory + "/admin.token"), shellWord(directory + "/ca.crt"))
                command = "REDISCLI_AUTH=$(cat \(token)) \(command) --tls --cacert \(caCertificate)"
            }
            return [
                "Redis database '\(name)' is at \(addresses.map(\.description).joined(separator: ", "))",
                "  " + command,
            ]
        }
    }

    private static func shellWord(_ text: String) -> String {
        let isPlain = text.allSatisfy { $0.isLetter || $0.isNumber || "/._-".contains($0) }
        return isPlain ? text : "'" + text.replacing("'", with: #"'\''"#) + "'"
    }
}
