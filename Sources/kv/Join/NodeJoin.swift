import FoundationEssentials
import KVBackends
import KVClient
import KVConfiguration
import KVDocuments
import KVProtocols
import KVSecurity
import KVServer
import KVStorage

/// Produces the configuration for `kv node --join`. Everything is checked before the cluster or the data directory
/// changes.
struct NodeJoin {
    /// How long requests are retried while the cluster is starting or failing over.
    private static let retryTimeout = Duration.seconds(15)

    /// The argument of `--join`: comma-separated URLs, or the path of an invitation file.
    let source: String
    let directory: JoinedDirectory
    var overrides: Overrides
    var weight: Int?
    let backendOptions: [String: OptionValue]

    private var urls: [String]? { source.contains("://") ? source.split(separator: ",").map(String.init) : nil }

    func run() async throws -> ClusterConfiguration {
        if let enrollment = try Enrollment.read(in: directory.path) {
            let file: InvitationFile? = readInvitationAfterJoining()
            if let file, try invitesAgain(file, replacing: enrollment.ticket) { return try await rejoinAsNewNode(file) }
            return try await configurationForRestart(enrollment.ticket, file)
        }
        try directory.requireEmpty()
        guard let urls else { return try await acceptInvitation(InvitationFile.read(source)) }
        guard !source.contains("https://") else { throw Self.invitationRequiredError }
        guard let name = overrides.node else { throw CommandFailure(.error, "--join URL requires --name") }
        let (client, requestPath) = (try Self.client(urls), "/join?name=\(name.percentEncoded)")
        var invitation = InvitationFile(cluster: try await Self.fetchJoinDocument(client, requestPath))
        let (configuration, cluster) = try await inheritingSettings(invitation).makeConfiguration(invitation)
        try directory.create()
        invitation.cluster = try client.decode(JoinDocument.self, from: try await client.request(.post, requestPath))
        try directory.enroll(invitation, configuration)
        return cluster
    }

    private static let invitationRequiredError = CommandFailure(
        .error, "a node needs a certificate to join a secured cluster; run `kv invite` and pass its file to --join")

    private func acceptInvitation(_ file: InvitationFile) async throws -> ClusterConfiguration {
        let invitation: InvitationFile = try await confirmInvitation(file)
        let (configuration, cluster) = try await inheritingSettings(invitation).makeConfiguration(invitation)
        try directory.create()
        try directory.enroll(invitation, configuration)
        return cluster
    }

    /// Fills the settings that the command line omits from those of the node that the invitation replaces.
    private func inheritingSettings(_ invitation: InvitationFile) -> NodeJoin {
        guard let replaced = invitation.cluster.replaces else { return self }
        var inherited: [Overrides.Setting: String] = replaced.zone.isEmpty ? [:] : [.nodeZone: replaced.zone]
        let factory: BackendFactory? = BackendRegistry.standard.first { $0.type == replaced.backend }
        // Options that the old backend lacks select another backend, as they do for a new node.
        if let factory, factory.loadsLibrary || backendOptions.keys.allSatisfy(factory.options.contains) {
            inherited[.nodeBackendType] = factory.type
        }
        for (flag, value) in zip(replaced.arguments, replaced.arguments.dropFirst()) {
            guard let setting = RunNode.settingFlags.first(where: { $0.flag == flag })?.setting else { continue }
            guard setting != .nodeRedisDatabase, let address = NetworkAddress(value) else {
                if inherited[.nodeRedisListen] != nil { inherited[setting] = value }
                continue
            }
            // The new machine may have another address.
            let host: String? = address.isWildcard || address.isLoopback ? address.host : invitation.host
            inherited[setting] = host.flatMap { ListenAddresses.address(host: $0, port: address.port)?.description }
        }
        var join: NodeJoin = self
        join.weight = weight ?? replaced.weight
        for (setting, value) in inherited where overrides[setting] == nil {
            join.overrides.set(setting, to: value, flag: "the replaced node's settings")
        }
        return join
    }

    /// Returns the invitation file, if it is still there. A used one may have been shredded or made unreadable, which
    /// must not prevent a restart.
    private func readInvitationAfterJoining() -> InvitationFile? {
        guard urls == nil, FileManager.default.fileExists(atPath: source) else { return nil }
        do { return try InvitationFile.read(source) } catch {
            Output.note("warning: starting with the saved configuration: \(error.message)")
            return nil
        }
    }

    /// Whether the file invites the same node into the same cluster again, with a ticket other than the saved one.
    private func invitesAgain(_ file: InvitationFile, replacing ticket: JoinTicket) throws -> Bool {
        let offered: JoinTicket = try file.cluster.ticket()
        guard offered != ticket, offered.cluster == ticket.cluster else { return false }
        return try directory.configuration().nodeName == file.cluster.name
    }

    /// Rejoins the cluster as a new node, with the saved settings. The old data is moved aside only after the
    /// controller has confirmed the new invitation. That confirmation means that the cluster has agreed to discard the
    /// data.
    private func rejoinAsNewNode(_ file: InvitationFile) async throws -> ClusterConfiguration {
        let rejoiningDirectory = RejoiningDirectory(path: directory.path)
        try rejoiningDirectory.requireUsable()
        let invitation: InvitationFile = try await confirmInvitation(file)
        var configuration = try directory.configuration()
        let cluster = try applyFlags(to: &configuration)
        try Self.checkBackend(of: configuration)
        if let movedDataPath = try rejoiningDirectory.markAsPartOfCluster(
            peers: invitation.cluster.controllers, movingDataAside: true)
        {
            Output.note("moved the node's data to \(movedDataPath); delete it once nothing is missing")
        }
        try directory.enroll(invitation, configuration)
        return cluster
    }

    /// Validates the invitation with the controller, and returns it updated with the cluster's current settings.
    private func confirmInvitation(_ file: InvitationFile) async throws -> InvitationFile {
        let (name, ticket) = (file.cluster.name, try file.cluster.ticket())
        guard overrides.node ?? name == name else {
            throw CommandFailure(.error, "the invitation is for the node \(name); omit --name")
        }
        var invitation = file
        invitation.cluster = try await Self.fetchJoinDocument(
            Self.client(for: file),
            "/join?name=\(name.percentEncoded)&cluster_id=\(ticket.cluster)&invitation=\(ticket.invitation)")
        invitation.cluster.invitation = file.cluster.invitation
        return invitation
    }

    /// Returns the configuration of a node that has already joined. Service managers restart a node with the same
    /// `--join` command, so this must work without the controller and without the invitation file.
    private func configurationForRestart(_ ticket: JoinTicket, _ file: InvitationFile?) async throws
        -> ClusterConfiguration
    {
        var problem: String?
        if let urls {
            if let id = await Self.clusterID(at: urls), id != String(ticket.cluster) { problem = "another cluster" }
        } else if let offered = try file?.cluster.ticket() {
            if offered != ticket {
                problem = offered.cluster == ticket.cluster ? "with another invitation" : "another cluster"
            }
        }
        if let problem {
            throw CommandFailure(
                .error,
                """
                cannot join: \(directory.path) has already joined \(problem); choose an empty directory, or omit \
                --join to start that node
                """)
        }
        var configuration = try directory.configuration()
        let saved = configuration.text
        let cluster = try applyFlags(to: &configuration)
        if configuration.text != saved {
            try Self.checkBackend(of: configuration)
            // Taking the lock fails if the node is running.
            let directoryLock = try DataDirectory.exclusiveLock(directory.path)
            defer { directoryLock.release() }
            try directory.save(configuration)
        }
        return cluster
    }

    /// Applies the command line's settings to `configuration`, and returns the parsed result.
    private func applyFlags(to configuration: inout JoinConfiguration) throws -> ClusterConfiguration {
        configuration.set(nodeField: "weight", to: weight)
        // Keep the saved backend options if the command line only repeats the saved plugin library or backend type.
        let savedLibraryOption: [String: OptionValue] =
            configuration.backendLibrary.map { [BackendFactory.libraryOption: .string($0)] } ?? [:]
        if !backendOptions.isEmpty, backendOptions != savedLibraryOption {
            configuration.set(backendOptions: backendOptions)
        }
        return try configuration.apply(overrides, knownBackends: BackendRegistry.standard)
    }

    /// Throws if the backend cannot start with these settings. Invalid settings must not be saved, because every later
    /// start would use them.
    private static func checkBackend(of configuration: JoinConfiguration) throws {
        _ = try BackendCheck.load(
            text: configuration.text, source: "(the node's new configuration)", knownBackends: BackendRegistry.standard,
            isLocal: { _ in true })
    }

    /// Builds and checks a new node's configuration. Returns it in two forms: the one to save in the data directory,
    /// and the parsed one to start the node with.
    private func makeConfiguration(_ invitation: InvitationFile) async throws -> (
        JoinConfiguration, ClusterConfiguration
    ) {
        let joinDocument = invitation.cluster
        var configuration = try Self.template(joinDocument)
        guard configuration.isSecured == (invitation.credentials != nil) else { throw Self.invitationRequiredError }
        configuration.set(nodeField: "name", to: joinDocument.name)
        let addresses = ListenAddresses(reservedAddresses: Set(joinDocument.addresses))
        let listen = overrides[.nodeListen].flatMap { NetworkAddress($0) }
        var host = invitation.host ?? overrides[.nodeAdvertise].flatMap { NetworkAddress($0)?.host }
        if host == nil, listen?.isWildcard == false { host = listen?.host }
        if host == nil, let controller = configuration.controllerAddress {
            host = try await ListenAddresses.localHost(towards: controller)
        }
        guard let host else { throw CommandFailure(.error, "the cluster reported no controller address") }
        let ports: [(String, Overrides.Setting, Int, Int)] = [
            ("", .nodeListen, 8001, 8400), ("peer_", .nodePeerListen, 9001, 9400),
            ("control_", .nodeControlListen, 8000, 7400),
        ]
        for (fieldPrefix, setting, preferredPort, firstFallbackPort) in ports {
            var address = overrides[setting].flatMap { NetworkAddress($0) }
            if address == nil, setting != .nodeControlListen || !joinDocument.controllers.isEmpty {
                address = try await addresses.freeAddress(
                    on: listen?.host ?? host, preferring: preferredPort, firstFallbackPort: firstFallbackPort)
            }
            guard let address else { continue }
            configuration.set(nodeField: fieldPrefix + "listen", to: address.description)
            // Advertise `host` if the listen address is a wildcard. Also advertise it if the invitation names a host
            // and the node listens on a different one, because the certificate is valid only for the invitation's host.
            guard address.isWildcard || invitation.host != nil && address.host != host else { continue }
            configuration.set(
                nodeField: fieldPrefix + "advertise",
                to: ListenAddresses.address(host: host, port: address.port)?.description)
        }
        if let redis = overrides[.nodeRedisListen].flatMap({ NetworkAddress($0) }),
            redis.isWildcard || invitation.host != nil && redis.host != host,
            let advertised = ListenAddresses.address(host: host, port: redis.port)
        {
            configuration.set(redisAdvertise: advertised)
        }
        let backend = Self.defaultBackend(
            clusterBackend: configuration.backendType, options: Array(backendOptions.keys))
        configuration.set(nodeField: "backend", "type", to: backend)
        configuration = directory.relocated(configuration)
        let cluster = try applyFlags(to: &configuration)
        try Self.checkBackend(of: configuration)
        for node in cluster.nodes { try await addresses.requireAvailable(node) }
        return (configuration, cluster)
    }

    /// Returns the backend type to use without `--backend`. Prefers the cluster's type, if that is not a plugin, is
    /// installed on this machine and accepts the given options.
    static func defaultBackend(
        clusterBackend: String?, options: [String], in factories: [BackendFactory] = BackendRegistry.standard
    ) -> String {
        let candidates = [clusterBackend, BackendRegistry.defaultType]
            .compactMap { type in factories.first { $0.type == type } }
            .filter { !$0.loadsLibrary && BackendRegistry.isInstalled(type: $0.type, in: factories) }
        let chosen = candidates.first { options.allSatisfy($0.options.contains) } ?? candidates.first
        return chosen?.type ?? BackendRegistry.defaultType
    }

    static func template(_ joinDocument: JoinDocument) throws -> JoinConfiguration {
        var configuration = try JoinConfiguration(text: joinDocument.template, source: "(the new node's configuration)")
        configuration.set(partitions: joinDocument.partitions)
        if let first = joinDocument.controllers.first { configuration.set(controller: first) }
        return configuration
    }

    private static func client(
        _ urls: [String], _ access: Access = Access(), to destination: SeedPolicy.Destination = .controller,
        timeout: Duration = .seconds(8)
    ) throws -> StoreClient {
        let transport = Transport(access)
        return try StoreClient(
            urls.map { Endpoint(url: $0, timeout: timeout, transport: .success(transport)) }, to: destination)
    }

    /// A client that authenticates with the invitation's certificate.
    private static func client(for invitation: InvitationFile) throws -> StoreClient {
        guard let first = try template(invitation.cluster).controllerAddress else {
            throw CommandFailure(.error, "the invitation names no controller; create a new one with `kv invite`")
        }
        let addresses = [first.description] + invitation.cluster.controllers.dropFirst()
        guard let credentials = invitation.credentials else { return try client(addresses.map { "http://\($0)" }) }
        let tls = try ClusterCertificates.client(
            ca: credentials.ca, certificate: credentials.certificate, key: credentials.key)
        return try client(addresses.map { "https://\($0)" }, Access(tlsSettings: tls, token: nil))
    }

    private static func fetchJoinDocument(_ client: StoreClient, _ requestPath: String) async throws -> JoinDocument {
        do {
            return try await Retry(for: retryTimeout).run(
                timeoutMessage: { $0 }, { try await client.fetchDocument(requestPath, as: JoinDocument.self) })
        } catch let failure as CommandFailure {
            // The invitation supplies the CA, so replace the usual advice to set KV_CA.
            let cause = failure.message.replacing(
                "set KV_CA to the cluster's ca.crt", with: "the invitation may be for another cluster")
            throw CommandFailure(.error, "cannot join: \(cause)")
        }
    }

    private struct ClusterIDDocument: Decodable {
        var clusterID: String?

        private enum CodingKeys: String, CodingKey { case clusterID = "cluster_id" }
    }

    private static func clusterID(at urls: [String]) async -> String? {
        do {
            let client = try client(urls, to: .anyServer, timeout: .seconds(1))
            return try await client.fetchDocument("/health", as: ClusterIDDocument.self).clusterID
        } catch {
            Output.note("starting with the saved configuration: \(CommandFailure(converting: error).message)")
            return nil
        }
    }
}
