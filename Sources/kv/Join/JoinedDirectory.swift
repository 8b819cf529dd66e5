import FoundationEssentials
import KVConfiguration
import KVDocuments
import KVProtocols
import KVSecurity
import KVServer
import KVStorage

/// The configuration and certificates that a joined node keeps in its data directory.
struct JoinedDirectory {
    private static let configurationFileName = "cluster.json"

    /// The absolute path of the data directory.
    let path: String
    /// The subdirectory that holds the configuration, the credentials and the `Enrollment`.
    private let files: SecurityDirectory

    init(_ dataDirectory: String) {
        path = DataDirectory.canonicalPath(of: dataDirectory)
        files = SecurityDirectory(path: Enrollment.directory(in: path))
    }

    var hasJoined: Bool { files.has(Enrollment.fileName) }

    func configuration() throws -> JoinConfiguration {
        relocated(
            try JoinConfiguration(
                text: files.read(Self.configurationFileName), source: "\(files.path)/\(Self.configurationFileName)"))
    }

    /// Returns the configuration with its paths set to this directory, which may have been moved or mounted elsewhere
    /// since the configuration was saved.
    func relocated(_ configuration: JoinConfiguration) -> JoinConfiguration {
        var configuration = configuration
        configuration.set(dataDirectory: path, securityDirectory: files.path)
        return configuration
    }

    func requireEmpty() throws {
        try DataDirectory.requireNotNested(path)
        guard FileManager.default.fileExists(atPath: path) else { return }
        let names = try FileManager.default.contentsOfDirectory(atPath: path)
        guard try DataDirectory.storedBackendType(of: path) == nil,
            names.allSatisfy({ [".kv", "lost+found"].contains($0) })
        else {
            throw CommandFailure(
                .error,
                """
                cannot join: \(path) is not empty, and may belong to another node or another cluster; choose an \
                empty directory
                """)
        }
    }

    /// Creates the directory with mode 0700, which a node requires.
    func create() throws {
        try UnexpandedPath.check(path)
        for directory in [path, "\(path)/.kv", files.path] { try SecurityDirectory(path: directory).create() }
        // Change the mode only if necessary, because the directory may be the root of a volume that another user owns.
        if try SystemDisk().permissions(ofDirectory: path) != 0o700 {
            try FileManager.default.setAttributes([.posixPermissions: 0o700], ofItemAtPath: path)
        }
        try SystemDisk().syncDirectory("\(path)/.kv")
    }

    func save(_ configuration: JoinConfiguration) throws {
        try files.write(configuration.text, to: Self.configurationFileName)
    }

    /// Saves the node's credentials, its configuration and its `Enrollment`, the file that marks the node as joined.
    /// That file is written last, so an interrupted join starts over.
    func enroll(_ invitation: InvitationFile, _ configuration: JoinConfiguration) throws {
        try invitation.install(in: files)
        try save(configuration)
        let enrollment = Enrollment(
            ticket: try invitation.cluster.ticket(), controllers: invitation.cluster.controllers)
        try files.write(String(decoding: JSONEncoder().encode(enrollment), as: UTF8.self), to: Enrollment.fileName)
    }

    /// Copies the cluster's tokens to the target directory of a backend conversion. For a joined node, also copies the
    /// credentials, the `Enrollment` and the configuration, updated to the new backend. Idempotent.
    func copy(to target: JoinedDirectory, backend: String, options: [String: OptionValue]) throws {
        let targetTokensPath = TokenReplica.path(inDataDirectory: target.path)
        if try TokenReplica.read(targetTokensPath) == nil {
            try TokenReplica.read(TokenReplica.path(inDataDirectory: path))?.write(to: targetTokensPath)
        }
        guard hasJoined, !target.hasJoined else { return }
        try target.create()
        for name in try FileManager.default.contentsOfDirectory(atPath: files.path) where name != Enrollment.fileName {
            try target.files.write(files.read(name), to: name)
        }
        var configuration = try target.configuration()
        configuration.set(nodeField: "backend", "type", to: backend)
        configuration.set(backendOptions: options)
        try target.save(configuration)
        try target.files.write(files.read(Enrollment.fileName), to: Enrollment.fileName)
    }
}

extension InvitationFile {
    /// Writes the node's security files. The token file is empty, because the tokens arrive with the first heartbeats.
    func install(in directory: SecurityDirectory) throws {
        guard let credentials else { return }
        guard AccessToken.isValidName(cluster.name) else {
            throw CommandFailure(.error, "the invitation has an invalid node name; create a new one with `kv invite`")
        }
        try directory.write(credentials.ca, to: "ca.crt")
        try directory.write(credentials.certificate, to: "\(cluster.name).crt")
        try directory.write(credentials.key, to: "\(cluster.name).key")
        try TokenFile().write(to: directory.tokens)
    }
}
