public import FoundationEssentials
import Glibc
import KVEssentials
import KVProtocols
import KVSystem

/// Creates the folder with the certificates and tokens of a cluster, using `openssl` for the certificates.
///
/// `ca.crt` and `ca.key` are the authority, `NAME.crt` and `NAME.key` belong to each process, `tokens.json` is a
/// `TokenFile`, and `admin.token` holds the first token.
public struct SecurityFolder: Sendable {
    /// A process that has a certificate.
    public struct Member: Sendable {
        public let name: String
        /// Host names and addresses at which it is reached.
        public let hosts: [String]

        public init(name: String, hosts: some Sequence<String>) {
            self.name = name
            self.hosts = Array(Set(hosts)).sorted()
        }
    }

    private static let authorityDays = 3_650
    private static let memberDays = 730
    package static let certificateLifetime = TimeInterval(memberDays * 24 * 3_600)
    /// Certificates that expire within this time are renewed, and processes warn of them.
    public static let renewalTime: TimeInterval = 30 * 24 * 3_600
    private static let newKey = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"]

    public let path: String

    public init(path: String) { self.path = path }

    public var tokens: String { "\(path)/tokens.json" }

    public func has(_ name: String) -> Bool { FileManager.default.fileExists(atPath: "\(path)/\(name)") }

    /// Creates the folder so that only its owner can enter it.
    public func create() throws(SecurityError) {
        do {
            try FileManager.default.createDirectory(
                atPath: path, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
        } catch {
            throw SecurityError(path: path, "cannot be created: \(error.reason)")
        }
    }

    /// A file that only its owner may read.
    public func write(_ text: String, to name: String) throws(SecurityError) {
        let file = "\(path)/\(name)"
        do {
            try SecretFile.write(Data(text.utf8), to: file)
        } catch {
            throw SecurityError(path: file, "cannot be written: \(error)")
        }
    }

    /// Creates the authority of one cluster, unless it exists.
    public func makeAuthority(cluster: String) throws(SecurityError) {
        guard !has("ca.crt") else { return }
        try makeAuthority(cluster: cluster, file: "ca")
    }

    /// When the CA that signs new certificates expires. It is the first one in `ca.crt`.
    package func authorityEnd() throws(SecurityError) -> Date {
        ClusterCertificates.end(of: try ClusterCertificates.certificates("\(path)/ca.crt").prefix(1))
    }

    /// Creates the CA that signs from now on, and keeps the others in `ca.crt`. Repeat it after an interruption.
    package func addAuthority(cluster: String) throws(SecurityError) {
        let old = try read("ca.crt")
        defer { ["ca.new.crt", "ca.new.key"].forEach(remove) }
        try makeAuthority(cluster: cluster, file: "ca.new")
        try write(read("ca.new.key"), to: "ca.key")
        try write(read("ca.new.crt") + old, to: "ca.crt")
    }

    /// Keeps only the first CA in `ca.crt`.
    /// - Throws: if that CA has not signed the certificate of one of the processes.
    package func removeOldAuthorities(members: [String]) throws(SecurityError) {
        defer { remove("ca.new.crt") }
        try openssl(["x509", "-in", "ca.crt", "-out", "ca.new.crt"])
        for name in members where try run(["verify", "-CAfile", "ca.new.crt", "\(name).crt"]).status != 0 {
            throw SecurityError(
                path: "\(path)/\(name).crt",
                "is not a valid certificate of the new CA; run `kv security init --renew` and copy the new files first")
        }
        try write(read("ca.new.crt"), to: "ca.crt")
    }

    /// The subject is unique, because TLS libraries look up the CAs of a bundle by subject.
    private func makeAuthority(cluster: String, file: String) throws(SecurityError) {
        let settings = try settings(
            """
            [req]
            distinguished_name = name
            x509_extensions = authority
            prompt = no
            [name]
            CN = kv cluster \(cluster)
            OU = \(UInt32.random(in: .min ... .max))
            [authority]
            basicConstraints = critical, CA:TRUE, pathlen:0
            keyUsage = critical, keyCertSign, cRLSign
            subjectKeyIdentifier = hash
            """)
        defer { remove(settings) }
        try openssl(
            ["req", "-x509"] + SecurityFolder.newKey
                + [
                    "-days", "\(SecurityFolder.authorityDays)", "-config", settings, "-keyout", "\(file).key",
                    "-out", "\(file).crt",
                ])
        try SecretFile.restrict("\(path)/\(file).key")
    }

    /// - Parameter anew: whether to replace a certificate that is still valid for longer.
    /// - Returns: whether one was created.
    public func makeCertificate(_ member: Member, anew: Bool = false) throws(SecurityError) -> Bool {
        let (certificate, key, request) = ("\(member.name).crt", "\(member.name).key", "\(member.name).csr")
        if !anew, has(certificate), has(key), try isGood(certificate) { return false }
        guard has("ca.key") else {
            throw SecurityError(
                path: "\(path)/ca.key", "is missing; restore this CA key, which is required to sign new certificates")
        }
        let names = member.hosts.map { SecurityFolder.isAddress($0) ? "IP:\($0)" : "DNS:\($0)" }
        let settings = try settings(
            """
            [req]
            distinguished_name = name
            prompt = no
            [name]
            CN = \(member.name)
            [member]
            basicConstraints = critical, CA:FALSE
            keyUsage = critical, digitalSignature
            extendedKeyUsage = serverAuth, clientAuth
            subjectAltName = \((["URI:\(ClusterCertificates.identity(member.name))"] + names).joined(separator: ", "))
            """)
        defer { remove(settings) }
        // openssl overwrites files in place, so a renewed key keeps the permissions that its server relies on.
        let isNewKey = !has(key)
        try openssl(["req", "-new"] + SecurityFolder.newKey + ["-config", settings, "-keyout", key, "-out", request])
        defer { remove(request) }
        try openssl([
            "x509", "-req", "-in", request, "-CA", "ca.crt", "-CAkey", "ca.key", "-set_serial",
            "\(UInt64.random(in: 1...UInt64(Int64.max)))", "-days", "\(SecurityFolder.memberDays)", "-extfile",
            settings,
            "-extensions", "member", "-out", certificate,
        ])
        if isNewKey { try SecretFile.restrict("\(path)/\(key)") }
        return true
    }

    package func read(_ name: String) throws(SecurityError) -> String {
        let file = "\(path)/\(name)"
        try SecretFile.inspect(file)
        do {
            return try String(contentsOfFile: file, encoding: .utf8)
        } catch {
            throw SecurityError(path: file, "cannot be read: \(error.reason)")
        }
    }

    /// Issues the certificate of an invited node. Its hosts are kept in `NAME.hosts` for renewals.
    package func invite(_ member: Member) throws(SecurityError) {
        _ = try makeCertificate(member, anew: true)
        try write(member.hosts.map { $0 + "\n" }.joined(), to: "\(member.name).hosts")
    }

    package func invitedMembers() throws -> [Member] {
        try FileManager.default.contentsOfDirectory(atPath: path).filter { $0.hasSuffix(".hosts") }.sorted().map {
            Member(
                name: String($0.dropLast(".hosts".count)), hosts: try read($0).split(separator: "\n").map(String.init))
        }
    }

    private func isGood(_ certificate: String) throws(SecurityError) -> Bool {
        let seconds = Int(SecurityFolder.renewalTime)
        return try run(["x509", "-checkend", "\(seconds)", "-noout", "-in", certificate]).status == 0
    }

    private static func isAddress(_ host: String) -> Bool {
        host.contains(":") || host.allSatisfy { $0.isWholeNumber || $0 == "." }
    }

    // MARK: openssl

    /// Writes `text` to a file for one command, and returns its name.
    private func settings(_ text: String) throws(SecurityError) -> String {
        let name = "openssl.cnf"
        try write(text + "\n", to: name)
        return name
    }

    /// Files left by a failed attempt are overwritten by the next.
    private func remove(_ name: String) { unlink("\(path)/\(name)") }

    private func openssl(_ arguments: [String]) throws(SecurityError) {
        let (status, output) = try run(arguments)
        switch status {
        case 0: return
        case 127:
            throw SecurityError(
                path: path,
                "cannot create certificates because openssl was not found; install it (apt-get install openssl)")
        default: throw SecurityError(path: path, "openssl \(arguments[0]) failed:\n\(output)")
        }
    }

    /// Runs `openssl` in the folder, and returns its standard error.
    private func run(_ arguments: [String]) throws(SecurityError) -> (status: Int32, output: String) {
        // The shell exits with 127 if it finds no openssl.
        let script = ["-c", #"cd "$0" && exec openssl "$@" >/dev/null"#, URL(fileURLWithPath: path).path]
        do {
            let environment = ProcessInfo.processInfo.environment
            return try SpawnedProcess("/bin/sh", script + arguments, environment: environment).finish()
        } catch {
            throw SecurityError(path: path, "cannot run openssl in this directory: \(error.message)")
        }
    }
}
