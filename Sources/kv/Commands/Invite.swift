import ArgumentParser
import FoundationEssentials
import KVClient
import KVConfiguration
import KVDocuments
import KVEssentials
import KVProtocols
import KVSecurity
import KVServer

/// `kv invite`
struct Invite: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Create an invitation file with which a new node joins the cluster.",
        discussion: """
            Copy the file to the new machine and run `kv node --join FILE --data-dir DIR`. In a secured cluster, \
            this command needs an admin token, openssl and ca.key, and the file contains the node's private key. \
            `kv remove NAME` withdraws an unused invitation.
            """)

    @OptionGroup var target: TargetOptions
    @OptionGroup var source: ConfigurationOptions
    @OptionGroup var overwriting: OverwriteOptions
    @Argument(help: "The new node's name.") var name: String

    @Option(help: ArgumentHelp("The new machine's host name or IP address. Required with TLS.", valueName: "host"))
    var address: String?

    @Flag(help: "Let the new node take the place of a joined node of this name that is down. Its data is given up.")
    var replace = false

    @Option(help: "The file to write. Defaults to NAME.invite.", completion: .file()) var file: String?
    @Option(help: .duration("How long the invitation is valid, at most 30d."))
    var ttl = DurationArgument<Seconds>(seconds: 86_400)

    @Option(
        help: ArgumentHelp(
            "The directory with ca.key. Defaults to that of --config, or the directory of KV_CA.", valueName: "dir"),
        completion: .directory)
    var securityDir: String?

    func validate() throws {
        guard 1...30 * 86_400 ~= (try ttl.wholeSeconds(for: "--ttl")) else {
            throw ValidationError("--ttl must be between 1s and 30d")
        }
        if let address, ListenAddresses.address(host: address, port: 1)?.isWildcard != false {
            throw ValidationError("--address must be a host name or IP address without a port")
        }
    }

    func run() async throws {
        let overrides = source.overrides()
        let cluster = source.path(overrides) == nil ? nil : try source.load(overrides)
        var target = target
        if target.urls == nil { target.url = cluster?.consoleURLs.joined(separator: ",") }
        let client: StoreClient = try target.controllerClient()
        let joinPath: String = target.pathWithQuery("/join", [("name", name), ("replace", replace ? "true" : nil)])
        var invitation = InvitationFile(
            cluster: try await client.fetchDocument(joinPath, as: JoinDocument.self), host: address?.lowercased())
        let template = try NodeJoin.template(invitation.cluster)
        let path = file ?? "\(name).invite"
        try overwriting.checkCanOverwrite(path, holding: InvitationFile.self)
        let output = try FileReplacement(sharedPath: path)
        do {
            if template.isSecured {
                invitation.credentials = try await issueCredentials(cluster, sharedHosts: template.hosts)
            }
            let response = try await client.request(.post, "\(joinPath)&ttl=\(ttl.wholeSeconds(for: "--ttl"))")
            invitation.cluster = try client.decode(JoinDocument.self, from: response)
            try output.append(Array(JSONEncoder().encode(invitation)))
            try output.commit()
        } catch {
            output.abandon()
            throw error
        }
        Output.note(
            """
            Created \(path), which is valid until \(invitation.cluster.expires ?? "it is used"). On the new machine, run:
              kv node --join \(Wording.shellQuoted(path)) --data-dir DIR
            """)
    }

    /// Issues the new node's certificate and private key. The certificate names `--address`, the loopback addresses and
    /// `sharedHosts`, which come from the cluster's configuration template.
    private func issueCredentials(_ cluster: ClusterConfiguration?, sharedHosts: [String]) async throws
        -> InvitationFile.Credentials
    {
        guard let address else {
            throw ValidationError("--address is required, because the node's certificate must name its host")
        }
        let caDirectory = ProcessInfo.processInfo.environment["KV_CA"].map {
            URL(fileURLWithPath: $0).deletingLastPathComponent().path
        }
        let directory = SecurityDirectory(path: securityDir ?? cluster?.securityDirectory ?? caDirectory ?? ".")
        guard directory.has("ca.key") else {
            throw CommandFailure(
                .error,
                """
                cannot issue a certificate: \(directory.path) has no ca.key; run this command where `kv security init` \
                ran, or set --security-dir
                """)
        }
        try directory.checkCAExpiry()
        try await directory.issueCertificateForInvitedNode(
            .init(name: name, hosts: [address.lowercased(), "localhost", "127.0.0.1", "::1"] + sharedHosts))
        return try .init(
            ca: directory.read("ca.crt"), certificate: directory.read("\(name).crt"), key: directory.read("\(name).key")
        )
    }
}
