import ArgumentParser
import FoundationEssentials
import KVBackends
import KVConfiguration
import KVProtocols
import KVStorage

/// `kv init`
struct MakeConfiguration: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "init", abstract: "Create a configuration file and print the next steps.",
        discussion: """
            By default, all nodes run on this machine. With --hosts, each host runs one node, and the cluster uses \
            TLS and authentication:

              kv init --embedded-controller --hosts 10.0.0.1 10.0.0.2 10.0.0.3
            """)

    @Argument(help: "The file to write.", completion: .file(extensions: ["json"])) var file = "cluster.json"
    @Option(help: "The cluster's name.") var name = "demo"
    @Option(help: "The number of nodes on this machine. (default: 3)") var nodes: Int?
    @Option(help: "The storage backend: lmdb, sqlite, file, rocksdb or, for tests, memory.")
    var backend = BackendRegistry.defaultType
    @Option(
        parsing: .upToNextOption,
        help: "The address of each machine. The first also runs a separate controller, if any.")
    var hosts: [String] =
        []
    @Option(help: "With --hosts, the number of nodes on each machine. No machine gets two replicas of a key.")
    var nodesPerHost: Int = 1
    @Option(
        help: ArgumentHelp(
            "With --hosts, the directory for certificates and tokens on every machine.", valueName: "dir"),
        completion: .directory)
    var securityDir = "/etc/kv/security"
    @Flag(help: "Run the controller inside the nodes, with automatic failover. Recommended for production.")
    var embeddedController = false
    @Flag(help: "Let only `kv bootstrap` create the cluster, even on this machine. --hosts implies this.")
    var manualBootstrap = false
    @Option(
        help: """
            The number of partitions: a power of two, which cannot be changed later. With 1, a transaction may use \
            any keys. (default: 64 for up to 8 nodes, 256 for up to 32, then 512)
            """)
    var partitions: Int?

    @Flag(help: "Overwrite the file if it exists.")
    var force = false

    func validate() throws {
        // A relative path would depend on each process's working directory.
        guard securityDir.hasPrefix("/"), !securityDir.contains(where: { "\"\\".contains($0) }) else {
            throw ValidationError("--security-dir must be an absolute path without quotes or backslashes")
        }
        guard nodes == nil || hosts.isEmpty else {
            throw ValidationError(
                "--nodes and --hosts cannot be combined, because --hosts determines the nodes; use --nodes-per-host")
        }
        guard nodesPerHost == 1 || !hosts.isEmpty else { throw ValidationError("--nodes-per-host needs --hosts") }
        guard 1...50 ~= nodesPerHost, 1...50 ~= nodeCount else {
            throw ValidationError("a cluster must have 1 to 50 nodes")
        }
        if let partitions, !(1...Slot.count ~= partitions) || partitions.nonzeroBitCount != 1 {
            throw ValidationError("--partitions must be a power of two from 1 to \(Slot.count)")
        }
        guard backend != "plugin" else {
            throw ValidationError(
                "a plugin needs a library; create the file with another backend, then set its type and library")
        }
    }

    func run() async throws {
        // Check the backend first. Otherwise an unusable backend would produce one error per process, each referring to
        // a file that does not exist yet.
        if hosts.isEmpty { _ = try BackendRegistry.factory(type: backend).describe([:]) }
        let text = self.configurationText
        // Never write a configuration that this binary would reject.
        let (cluster, warnings) = try BackendCheck.load(
            text: text, source: file, knownBackends: BackendRegistry.standard, isLocal: ThisMachine.hasAddress)
        try UserFile.write(Data(text.utf8), to: file, replacing: force)
        if let warnings { Output.note(warnings.description) }
        if isVolatile {
            Output.note("warning: the backend memory loses all data when the processes exit; use it only for tests")
        }
        cluster.policySummaryLines.forEach(Output.note)
        Output.note("Created \(file). \(nextSteps(cluster))")
    }

    private var isVolatile: Bool { backend == "memory" }

    /// The directory that contains the data directories. A local cluster uses a subdirectory of `data`, because the
    /// built-in configuration of `kv up` uses `data` itself. The path is absolute, so that the processes find their
    /// data from any working directory.
    private var dataRoot: String {
        hosts.isEmpty ? DataDirectory.canonicalPath(of: ".") + "/data/\(name)" : "/var/lib/kv"
    }

    private var nodeCount: Int { hosts.isEmpty ? nodes ?? 3 : hosts.count * nodesPerHost }

    func nextSteps(_ cluster: ClusterConfiguration) -> String {
        // List all URLs, because a client with only one node's URL cannot fail over when that node is down.
        let exportCommand: String = "export KV_URL=\(cluster.consoleURLs.joined(separator: ","))"
        let bootstrapCommand: String = "kv bootstrap --url \(cluster.consoleURLs[0])"
        guard !hosts.isEmpty else {
            return """
                Next:
                  kv up --config \(file)
                """ + (manualBootstrap ? "\n  \(bootstrapCommand)     (in another terminal)" : "")
                    + (embeddedController ? "\n  \(exportCommand)     (in another terminal)" : "")
                    + "\n  kv put greeting hello && kv get greeting     (in \(embeddedController ? "that" : "another") terminal)"
        }
        let otherNodesHint: String =
            nodesPerHost == 1
            ? "worker2, ... on the other machines" : "worker1 to worker\(nodesPerHost) on \(hosts[0]), and so on"
        let steps: String = """
            Next:
              kv security init --config \(file)
            This needs write access to \(securityDir), and lists the files that each machine needs.
            Copy those files and \(file) to the machines, then run on each:
              kv node --config \(file) --name worker1     (\(otherNodesHint))
            """
        let controller: String =
            embeddedController
            ? "For clients:\n  \(exportCommand)" : "On \(hosts[0]), also run:\n  kv controller --config \(file)"
        let memoryHint: String =
            nodesPerHost == 1
            ? "" : "\nSet limits.memory_bytes on each node, because its default assumes a whole machine."
        let bootstrapStep: String = "\nThen create the cluster, with KV_CA and KV_TOKEN set:\n  \(bootstrapCommand)"
        return "\(steps)\n\(controller)\(bootstrapStep)\(memoryHint)"
    }

    var configurationText: String {
        func processEntryJSON(
            _ name: String, _ host: String, _ port: Int, peerPort: Int?, controlPort: Int? = nil, zone: String? = nil
        )
            -> String
        {
            let sharedHostFields = zone.map { "\n      \"zone\": \"\($0)\", \"http_threads\": 0," } ?? ""
            let controlListen = controlPort.map { "\n      \"control_listen\": \"\(host):\($0)\"," } ?? ""
            let peerListen = peerPort.map { "\n      \"peer_listen\": \"\(host):\($0)\"," } ?? ""
            let nameField = peerPort == nil ? "" : "\n      \"name\": \"\(name)\","
            return """
                {\(nameField)
                      "listen": "\(host):\(port)",\(peerListen)\(controlListen)\(sharedHostFields)
                      "backend": { "type": "\(backend)", "path": \(jsonStringLiteral("\(dataRoot)/\(name)")) }
                    }
                """
        }
        let nodeEntries = (0..<nodeCount).map { index in
            let (host, number) = (index / nodesPerHost, (hosts.isEmpty ? index : index % nodesPerHost) + 1)
            return processEntryJSON(
                "worker\(index + 1)", hosts.isEmpty ? "127.0.0.1" : hosts[host], 8000 + number, peerPort: 9000 + number,
                controlPort: embeddedController ? 8000 + 100 * (number - 1) : nil,
                zone: nodesPerHost > 1 ? "host\(host + 1)" : nil)
        }
        let controller =
            embeddedController
            ? "{ \"embedded\": true }"
            : processEntryJSON("controller", hosts.first ?? "127.0.0.1", 8000, peerPort: nil).replacing(
                "\n  ", with: "\n")
        let security = hosts.isEmpty ? "" : ", \"security_folder\": \"\(securityDir)\""
        let volatile = isVolatile ? ", \"allow_volatile_storage\": true" : ""
        let isolation = nodesPerHost > 1 ? ", \"isolate_zones\": true" : ""
        let bootstrap = hosts.isEmpty && !manualBootstrap ? "" : ", \"allow_bootstrap\": false"
        let partitions: Int = partitions ?? (nodeCount <= 8 ? 64 : nodeCount <= 32 ? 256 : 512)
        return """
            {
              "cluster": { "name": "\(name)", "partitions": \(partitions)\(security)\(volatile)\(isolation)\(bootstrap) },
              "controller": \(controller),
              "nodes": [
                \(nodeEntries.joined(separator: ",\n    "))
              ]
            }

            """
    }
}
