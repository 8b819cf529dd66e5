internal import KVDocuments
internal import KVProtocols
internal import Synchronization

/// Which node leads which keys, as far as this client knows, and which servers were unreachable lately. All tasks of a
/// client share it.
final class Directory: Sendable {
    private let state: Mutex<Hearsay>

    init(_ given: [ServerAddress]) { state = Mutex(Hearsay(given)) }

    func read<Result: Sendable>(_ body: (Hearsay) -> Result) -> Result { state.withLock { body($0) } }

    func update<Result: Sendable>(_ body: (inout sending Hearsay) -> Result) -> Result { state.withLock { body(&$0) } }
}

/// The content of a directory. Times are those of the caller.
struct Hearsay: Sendable {
    typealias Instant = ContinuousClock.Instant

    /// The minimum time between two requests for the map.
    private static let learnInterval = Duration.seconds(5)
    /// How long an unreachable server is avoided while there are others: at first, and at most.
    private static let rests = (first: Duration.milliseconds(250), longest: Duration.seconds(300))

    private let given: [ServerAddress]
    private var controller: ServerAddress?
    private var nodes: [String: ServerAddress] = [:]
    /// The leaders by partition, or by slot as long as the number of partitions is unknown.
    private var leaders = [String?](repeating: nil, count: Slot.count)
    private var resting: [ServerAddress: (end: Instant, length: Duration)] = [:]
    private var isStale = true
    private var nextLook: Instant?
    /// Whether any server of this store is known.
    private(set) var isKnown = false

    init(_ given: [ServerAddress]) { self.given = given }

    // MARK: Who is asked

    /// The reachable leader of the key, if it is known; otherwise any node, and if there is none the controller, which
    /// would only pass the request on. Those that failed lately come last.
    func choose(_ key: Key?, _ now: Instant) -> ServerAddress? {
        if let key, let leader = leaders[index(of: key)], let address = nodes[leader], isAwake(address, now) {
            return address
        }
        let all = Array(nodes.values)
        let others = given.filter { !all.contains($0) }
        for candidates in [all, others] {
            if let awake = candidates.filter({ isAwake($0, now) }).randomElement() { return awake }
        }
        return (all + others).randomElement()
    }

    /// The servers to ask for the map, the controller first; empty when the map is not due. As long as no map is known,
    /// those that failed lately are asked, too. Afterwards one task asks, and the others go on with the map they have.
    mutating func sources(_ now: Instant) -> [ServerAddress] {
        let isDue = !isKnown || isStale && nextLook.map { now >= $0 } ?? true
        guard isDue else { return [] }
        let ordered = given.filter { $0 == controller } + given.filter { $0 != controller }
        let awake = ordered.filter { isAwake($0, now) }
        guard isKnown else { return awake + ordered.filter { !isAwake($0, now) } }
        isStale = false
        nextLook = now + Hearsay.learnInterval
        return awake
    }

    // MARK: What was heard

    mutating func failed(_ address: ServerAddress, _ now: Instant) {
        isStale = true
        // Requests that fail together count once.
        guard isAwake(address, now) else { return }
        let last = resting[address]?.length ?? .zero
        let length = min(max(Hearsay.rests.first, last * 2), Hearsay.rests.longest)
        resting[address] = (now + length, length)
    }

    mutating func worked(_ address: ServerAddress) { resting[address] = nil }

    /// Records the leader of the key that an answer named.
    mutating func heard(_ key: Key, ledBy leader: String) {
        let isNode = nodes[leader] != nil
        leaders[index(of: key)] = isNode ? leader : nil
        if !isNode { isStale = true }
    }

    /// Takes in the map from the controller at `address`. Nodes with unusable addresses are left out: other nodes pass
    /// on requests for the keys that those lead.
    /// - Parameter access: a node is also left out if the token would reach it over a network without TLS.
    /// - Returns: whether the document can be a map.
    mutating func take(_ map: MapDocument, from address: ServerAddress, access: Access = Access()) -> Bool {
        let count = map.partitions.count
        guard 1...Slot.count ~= count, count.nonzeroBitCount == 1 else { return false }
        controller = address
        nodes = [:]
        for node in map.nodes {
            do throws(StoreError) {
                let found = try ServerAddress(node.address, isEncrypted: address.isEncrypted)
                if access.mayBeSent(to: found) { nodes[node.name] = found }
            } catch {
                continue
            }
        }
        leaders = map.partitions.map(\.leader)
        isKnown = true
        let known = Set(nodes.values).union(given)
        resting = resting.filter { known.contains($0.key) }
        return true
    }

    /// Records the address of a node with this name.
    mutating func take(node name: String, at address: ServerAddress) {
        nodes = nodes.filter { $0.value != address }
        nodes[name] = address
        isKnown = true
    }

    private func isAwake(_ address: ServerAddress, _ now: Instant) -> Bool {
        resting[address].map { now >= $0.end } ?? true
    }

    private func index(of key: Key) -> Int {
        Int(Slot(of: key).rawValue) / (Slot.count / leaders.count)
    }
}
