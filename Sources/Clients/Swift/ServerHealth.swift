internal import FoundationEssentials

/// The fields that clients need from the `/health` of a node or a controller.
package struct ServerHealth: Decodable, Sendable {
    /// How many other nodes the node is connected to, and how many other nodes there are.
    private struct Peers: Decodable {
        var connected: UInt32
        var total: UInt32
    }

    /// The request header that makes a controller's port respond to `/map` and `/health` without waiting for the active
    /// controller. The name has an `x-` prefix because servers reject unknown headers that begin with `kv-`.
    package static let probeHeader = "x-kv-probe"

    package var cluster: String
    private var reasonCodes: [String]?
    private var peers: Peers?
    package var clusterID: String?
    /// The node's name. `nil` if the response is from a controller.
    package var node: String?
    /// The URL of the node's controller. `nil` if the response is from a controller.
    package var controller: String?

    private enum CodingKeys: String, CodingKey {
        case cluster, peers, node, controller
        case clusterID = "cluster_id"
        case reasonCodes = "reason_codes"
    }

    /// Parses the body of a `/health` response. Returns `nil` if the body is not a health document.
    init?(_ body: [UInt8]) {
        do { self = try JSONDecoder().decode(Self.self, from: Data(body)) } catch { return nil }
    }

    /// Whether a control port has only its own view of the cluster, or one that a recovery has outdated.
    package var lacksController: Bool {
        reasonCodes?.contains { ["no_controller", "left_behind"].contains($0) } == true
    }

    /// Whether the node can reach at most half of all nodes, counting itself. A node reports its lost peers well before
    /// it stops being ready.
    package var isInMinority: Bool { peers.map { 2 * Int($0.connected) < Int($0.total) } ?? false }
}
