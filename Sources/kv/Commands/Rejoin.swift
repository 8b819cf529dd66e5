import ArgumentParser
import FoundationEssentials
import KVClient
import KVConfiguration
import KVDocuments
import KVProtocols
import KVSecurity
import KVServer
import KVStorage

/// `kv rejoin`
struct Rejoin: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Prepare the data directory of a stopped node for its return to the cluster.",
        discussion: """
            Marks the directory as part of an existing cluster, and creates it if it is missing. The node then never \
            creates a cluster, and looks for its own at the addresses in --url. Start the node as usual afterwards. \
            `kv status` prints this command where it is needed. With the name controller, it prepares the directory \
            of a separate controller.
            """)

    @Argument(help: "The node's name.") var name: String

    @Option(help: ArgumentHelp("The node's data directory.", valueName: "dir"), completion: .directory)
    var dataDir: String

    @Option(help: ArgumentHelp("Comma-separated URLs of the cluster's controller or control ports.", valueName: "urls"))
    var url: String?

    @Flag(
        help: """
            Also move the node's data aside, if the cluster confirms that it has dropped the node. With security, set \
            KV_CA and KV_TOKEN.
            """)
    var asNew = false

    private var urls: [String] { url?.split(separator: ",").map(String.init) ?? [] }

    func validate() throws {
        guard !dataDir.isEmpty else {
            throw ValidationError("--data-dir is empty, possibly because a variable is unset")
        }
        guard urls.count <= 8, addresses.count == urls.count else {
            throw ValidationError("--url takes up to 8 URLs with a port and no path, such as https://10.0.0.2:8000")
        }
    }

    private var addresses: [String] {
        urls.compactMap { $0.split(separator: "://").last.flatMap { NetworkAddress(String($0))?.description } }
    }

    func run() async throws {
        let directory = RejoiningDirectory(path: DataDirectory.canonicalPath(of: dataDir))
        try directory.requireUsable()
        if asNew, try directory.hasData() { try await checkCanMoveDataAside(directory) }
        let isNewDirectory: Bool = !FileManager.default.fileExists(atPath: directory.path)
        if let movedDataPath = try directory.markAsPartOfCluster(peers: addresses, movingDataAside: asNew) {
            Output.note("moved the data of \(name) to \(movedDataPath); delete it once nothing is missing")
        }
        if isNewDirectory {
            Output.note("created \(directory.path), which did not exist; check that \(name) uses this directory")
        }
        Output.note("\(name) can now be started as usual, and will not create a cluster")
    }

    /// Throws unless the data may be moved aside: the data must belong to `name`, and the cluster must have dropped
    /// that node. This protects against a command that is mistyped, or is pasted again after the node has rejoined.
    private func checkCanMoveDataAside(_ directory: RejoiningDirectory) async throws {
        if name == "controller" {
            guard try directory.hasJournal() else { return }
            throw CommandFailure(
                .error, "\(directory.path) has the data of a node, not of a controller; check --data-dir")
        }
        if let owner = SavedIdentifier(nodeNameIn: directory.path).read(), owner != name {
            throw CommandFailure(
                .error,
                "\(directory.path) has the data of \(owner), not of \(name); check the name, --data-dir and the machine"
            )
        }
        guard !urls.isEmpty else {
            throw ValidationError("--as-new needs --url, to check that \(name) is not a member")
        }
        let client = try StoreClient(urls.map { Endpoint(url: $0, timeout: .seconds(6)) }, to: .controller)
        let node: NodeDocument
        do {
            node = try await client.fetchDocument("/nodes/\(name.percentEncoded)", as: NodeDocument.self)
        } catch {
            throw CommandFailure(
                .error,
                "nothing was changed, because the cluster has not confirmed that it has dropped \(name): \(error.message)"
            )
        }
        guard node.id != 0, node.reasonCodes?.contains(.nodeRejected) != true else { return }
        throw CommandFailure(
            .error, "\(name) is a member, and the cluster may need its data; repeat the command without --as-new")
    }
}
