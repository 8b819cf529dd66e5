internal import KVDocuments
internal import KVProtocols

/// The addresses of a cluster's servers and the leaders of its keys, as far as a client knows them.
struct Topology: Sendable {
    /// The addresses that the application provided. They define which cluster the client belongs to.
    let seeds: [ServerAddress]
    let discoversNodes: Bool
    /// All addresses without duplicates, node addresses first.
    private(set) var all: [ServerAddress]
    /// Each node's addresses in order of preference.
    private(set) var nodes: [String: [ServerAddress]] = [:]
    /// The addresses in `seeds` that have responded as a server of the store.
    private(set) var identified: Set<ServerAddress> = []
    private var seedNodeNames: [ServerAddress: String] = [:]
    private var discovered: [String: [ServerAddress]] = [:]
    private var clusterID: String?
    /// The leaders' node names, by partition index. Until the number of partitions is known, they are indexed by slot.
    private var leaders: [Int: String] = [:]
    private var slotsPerLeader = 1

    init(_ addresses: [ServerAddress], discoversNodes: Bool) {
        seeds = Self.unique(addresses)
        all = seeds
        self.discoversNodes = discoversNodes
    }

    /// The addresses in `seeds` that are, or may be, controllers.
    var mapSources: [ServerAddress] { seeds.filter { seedNodeNames[$0] == nil } }

    /// Returns the cluster ID that the server at a discovered address must have, or `nil` for an address in `seeds`.
    func requiredID(at address: ServerAddress) -> String? { seeds.contains(address) ? nil : clusterID }

    func leader(of key: Key) -> [ServerAddress]? { leaders[index(of: key)].flatMap { nodes[$0] } }

    mutating func note(leader: String, of key: Key) { leaders[index(of: key)] = nodes[leader] == nil ? nil : leader }

    mutating func take(node name: String, at address: ServerAddress) {
        seedNodeNames[address] = name
        rebuild(identifying: address)
    }

    /// Adopts a controller's cluster map. Skips addresses that are malformed or would expose the token.
    /// - Returns: whether `map` is valid.
    mutating func take(_ map: MapDocument, from address: ServerAddress, access: Access) -> Bool {
        let count = map.partitions.count
        guard 1...Slot.count ~= count, count.nonzeroBitCount == 1 else { return false }
        leaders = [:]
        slotsPerLeader = Slot.count / count
        for (index, partition) in map.partitions.enumerated() { leaders[index] = partition.leader }
        discovered = [:]
        // Without a cluster ID, as in older releases, a discovered node could belong to another cluster.
        if discoversNodes, let id = map.clusterID.flatMap({ UInt64($0) }) {
            clusterID = String(id)
            for node in map.nodes {
                for case let text? in [node.address, node.publicURL] {
                    let found: ServerAddress
                    do { found = try ServerAddress(text, isEncrypted: address.isEncrypted) } catch { continue }
                    guard access.mayBeSent(to: found), found.isEncrypted || !address.isEncrypted else { continue }
                    discovered[node.name, default: []].append(found)
                }
            }
        }
        rebuild(identifying: address)
        return true
    }

    private mutating func rebuild(identifying address: ServerAddress) {
        identified.insert(address)
        nodes = discovered
        for (address, name) in seedNodeNames { nodes[name] = Self.unique([address] + nodes[name, default: []]) }
        all = Self.unique(nodes.values.shuffled().flatMap { $0 } + seeds)
    }

    private func index(of key: Key) -> Int { Int(Slot(of: key).rawValue) / slotsPerLeader }

    private static func unique(_ addresses: [ServerAddress]) -> [ServerAddress] {
        guard addresses.count > 1 else { return addresses }
        var seen: Set<ServerAddress> = []
        return addresses.filter { seen.insert($0).inserted }
    }
}
