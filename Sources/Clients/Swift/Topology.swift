internal import KVDocuments
internal import KVProtocols

/// The addresses of a cluster's servers and the leaders of its keys, as far as a client knows them.
struct Topology: Sendable {
    /// The addresses that the application provided. They define which cluster the client belongs to.
    let seeds: [ServerAddress]
    /// Whether the client also connects to the addresses in the cluster map.
    let discoversNodes: Bool
    /// All addresses without duplicates, node addresses first.
    private(set) var allAddresses: [ServerAddress]
    /// Each node's addresses in order of preference.
    private(set) var addressesByNode: [String: [ServerAddress]] = [:]
    /// The addresses in `seeds` whose response has identified them as a node or a controller.
    private(set) var identifiedSeeds: Set<ServerAddress> = []
    /// The node name of each address in `seeds` that has responded as a node.
    private var seedNodeNames: [ServerAddress: String] = [:]
    private var discoveredAddressesByNode: [String: [ServerAddress]] = [:]
    private var clusterID: String?
    /// The leaders' node names, by partition index. Until the number of partitions is known, they are indexed by slot.
    private var leaders: [Int: String] = [:]
    private var slotsPerPartition = 1

    init(_ addresses: [ServerAddress], discoversNodes: Bool) {
        seeds = Self.unique(addresses)
        allAddresses = seeds
        self.discoversNodes = discoversNodes
    }

    /// The addresses in `seeds` that are, or may be, controllers.
    var possibleControllers: [ServerAddress] { seeds.filter { seedNodeNames[$0] == nil } }

    /// Returns the cluster ID that the server at a discovered address must have, or `nil` for an address in `seeds`.
    func requiredClusterID(at address: ServerAddress) -> String? { seeds.contains(address) ? nil : clusterID }

    func leaderAddresses(of key: Key) -> [ServerAddress]? {
        leaders[partitionIndex(of: key)].flatMap { addressesByNode[$0] }
    }

    mutating func record(leader: String, of key: Key) {
        leaders[partitionIndex(of: key)] = addressesByNode[leader] == nil ? nil : leader
    }

    mutating func record(node name: String, at address: ServerAddress) {
        seedNodeNames[address] = name
        rebuildAddressLists(afterIdentifying: address)
    }

    /// Adopts a controller's cluster map. Skips addresses that are malformed or would expose the token.
    /// - Returns: whether `map` is valid.
    mutating func adoptMap(_ map: MapDocument, from address: ServerAddress, access: Access) -> Bool {
        let count = map.partitions.count
        guard 1...Slot.count ~= count, count.nonzeroBitCount == 1 else { return false }
        leaders = [:]
        slotsPerPartition = Slot.count / count
        for (index, partition) in map.partitions.enumerated() { leaders[index] = partition.leader }
        discoveredAddressesByNode = [:]
        // Without the ID, the client could not check that the server at a node's address belongs to this cluster.
        if discoversNodes, let id = map.clusterID.flatMap({ UInt64($0) }) {
            clusterID = String(id)
            for node in map.nodes {
                for case let text? in [node.address, node.publicURL] {
                    let found: ServerAddress
                    do { found = try ServerAddress(text, isEncrypted: address.isEncrypted) } catch { continue }
                    guard access.canSendTokenSafely(to: found), found.isEncrypted || !address.isEncrypted else {
                        continue
                    }
                    discoveredAddressesByNode[node.name, default: []].append(found)
                }
            }
        }
        rebuildAddressLists(afterIdentifying: address)
        return true
    }

    private mutating func rebuildAddressLists(afterIdentifying address: ServerAddress) {
        identifiedSeeds.insert(address)
        addressesByNode = discoveredAddressesByNode
        for (address, name) in seedNodeNames {
            addressesByNode[name] = Self.unique([address] + addressesByNode[name, default: []])
        }
        allAddresses = Self.unique(addressesByNode.values.shuffled().flatMap { $0 } + seeds)
    }

    private func partitionIndex(of key: Key) -> Int { Int(Slot(of: key).rawValue) / slotsPerPartition }

    private static func unique(_ addresses: [ServerAddress]) -> [ServerAddress] {
        guard addresses.count > 1 else { return addresses }
        var seen: Set<ServerAddress> = []
        return addresses.filter { seen.insert($0).inserted }
    }
}
