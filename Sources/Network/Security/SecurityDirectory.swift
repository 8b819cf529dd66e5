public import FoundationEssentials
import Glibc
import KVEssentials
import KVProtocols
import KVSystem
import NIOSSL

/// Creates the directory that holds a cluster's certificates and tokens, using `openssl` for the certificates.
///
/// `ca.crt` and `ca.key` are the CA, `NAME.crt` and `NAME.key` belong to each process, `tokens.json` is a `TokenFile`,
/// and `admin.token` holds the first token.
public struct SecurityDirectory: Sendable {
    /// A process that has its own certificate: a node, or a controller that runs separately from the nodes. Unrelated
    /// to the members of a partition.
    public struct Member: Sendable {
        public let name: String
        /// The host names and addresses at which the process can be reached.
        public let hosts: [String]

        public init(name: String, hosts: some Sequence<String>) {
            self.name = name
            self.hosts = Array(Set(hosts)).sorted()
        }
    }

    private static let caLifetimeDays = 3_650
    private static let certificateLifetimeDays = 730
    package static let certificateLifetime = TimeInterval(certificateLifetimeDays * 24 * 3_600)
    /// Certificates that expire within this time are renewed, and processes warn about them.
    public static let renewalWindow: TimeInterval = 30 * 24 * 3_600
    /// New certificates are backdated by this much, for machines whose clocks are behind this one's.
    private static let backdatingSeconds = 3_600

    public let path: String

    public init(path: String) { self.path = path }

    private var openssl: OpenSSL { OpenSSL(directory: path) }

    /// The path of the token file.
    public var tokens: String { "\(path)/tokens.json" }

    /// Whether this directory contains a file named `name`.
    public func has(_ name: String) -> Bool { FileManager.default.fileExists(atPath: "\(path)/\(name)") }

    /// Creates the directory, accessible only to its owner.
    public func create() throws(SecurityError) {
        // `FileManager` sets the mode in a second step, and a node rejects what an interruption would leave.
        if mkdir(path, 0o700) == 0 { return }
        if errno == ENOENT, case let parent = parentDirectory(of: path), parent != path {
            try SecurityDirectory(path: parent).create()
            if mkdir(path, 0o700) == 0 { return }
        }
        do {
            try FileManager.default.createDirectory(
                atPath: path, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
        } catch {
            throw SecurityError(path: path, "cannot be created: \(error.reason)")
        }
    }

    /// Writes a file that only its owner may read.
    public func write(_ text: String, to name: String) throws(SecurityError) {
        let file = "\(path)/\(name)"
        do {
            try SecretFile.write(Data(text.utf8), to: file)
        } catch {
            throw SecurityError(path: file, "cannot be written: \(error)")
        }
    }

    /// Creates the cluster's CA, unless it exists.
    /// - Throws: if only its key exists, which is never replaced here.
    public func makeAuthority(cluster: String) async throws(SecurityError) {
        guard !has("ca.crt") else { return }
        guard !has("ca.key") else {
            throw SecurityError(
                path: "\(path)/ca.crt",
                "is missing; copy it back from a node or a client. To create another CA instead, move ca.key away")
        }
        try await makeAuthority(cluster: cluster, file: "ca")
    }

    /// When the CA that signs new certificates expires. That CA is the first in `ca.crt`.
    package func caExpiry() throws(SecurityError) -> Date {
        ClusterCertificates.earliestExpiry(of: try ClusterCertificates.loadCertificates("\(path)/ca.crt").prefix(1))
    }

    /// Creates a new signing CA, and keeps the previous CAs in `ca.crt`. If the call is interrupted, repeat it.
    package func addSigningCA(cluster: String) async throws(SecurityError) {
        let old = try read("ca.crt")
        defer { ["ca.new.crt", "ca.new.key"].forEach(remove) }
        try await makeAuthority(cluster: cluster, file: "ca.new")
        try write(read("ca.new.key"), to: "ca.key")
        try write(read("ca.new.crt") + old, to: "ca.crt")
    }

    /// Keeps only the first CA in `ca.crt`, which is the one that signs new certificates.
    /// - Throws: if any of the named processes has a certificate that this CA did not sign.
    package func removeOldCAs(processNames: [String]) async throws(SecurityError) {
        defer { remove("ca.new.crt") }
        try await openssl.runChecked(["x509", "-in", "ca.crt", "-out", "ca.new.crt"])
        for name in processNames where try await !openssl.succeeds(["verify", "-CAfile", "ca.new.crt", "\(name).crt"]) {
            throw SecurityError(
                path: "\(path)/\(name).crt",
                "is not a valid certificate of the new CA; run `kv security init --renew` and copy the new files first")
        }
        try write(read("ca.new.crt"), to: "ca.crt")
    }

    /// Creates a CA in the files `FILE.crt` and `FILE.key`. Its subject is unique, because TLS libraries look up the
    /// CAs of a bundle by subject.
    private func makeAuthority(cluster: String, file: String) async throws(SecurityError) {
        let spec = OpenSSL.CertificateSpec(
            // X.509 limits a common name to 64 characters.
            subject: ["CN = " + "kv cluster \(cluster)".prefix(64), "OU = \(UInt32.random(in: .min ... .max))"],
            extensions: [
                "basicConstraints = critical, CA:TRUE, pathlen:0", "keyUsage = critical, keyCertSign, cRLSign",
            ],
            validity: validity(days: Self.caLifetimeDays))
        try await openssl.issue(spec, as: file, isSelfSigned: true)
        try SecretFile.restrictToOwner("\(path)/\(file).key")
    }

    /// Creates a certificate for `member`, unless it has one that fits its key, and is valid for longer than
    /// `renewalWindow`.
    /// - Parameter renewing: whether to replace a certificate that is not yet due for renewal.
    /// - Returns: whether a certificate was created.
    public func makeCertificate(_ member: Member, renewing: Bool = false) async throws(SecurityError) -> Bool {
        let (certificate, key) = ("\(member.name).crt", "\(member.name).key")
        if !renewing, has(certificate), has(key), try await isValidBeyondRenewalWindow(certificate) {
            // The key may belong to the user of its process, in which case it cannot be checked.
            guard access("\(path)/\(key)", R_OK) == 0, try !keyFitsCertificate(of: member.name) else { return false }
        }
        guard has("ca.key") else {
            throw SecurityError(
                path: "\(path)/ca.key", "is missing; restore this CA key, which is required to sign new certificates")
        }
        let names = member.hosts.map { SecurityDirectory.isIPAddress($0) ? "IP:\($0)" : "DNS:\($0)" }
        let spec = OpenSSL.CertificateSpec(
            subject: ["CN = \(member.name)"],
            extensions: [
                "basicConstraints = critical, CA:FALSE", "keyUsage = critical, digitalSignature",
                "extendedKeyUsage = serverAuth, clientAuth", "authorityKeyIdentifier = keyid",
                "subjectAltName = URI:"
                    + ([ClusterCertificates.identityURI(member.name)] + names).joined(separator: ", "),
            ], validity: validity(days: Self.certificateLifetimeDays, replacing: certificate))
        try await openssl.issue(spec, as: member.name, isSelfSigned: false)
        return true
    }

    /// Whether `STEM.key` is the unencrypted private key of the first certificate in `STEM.crt`.
    func keyFitsCertificate(of stem: String) throws(SecurityError) -> Bool {
        let certificate: NIOSSLCertificate = try ClusterCertificates.loadCertificates("\(path)/\(stem).crt")[0]
        let bytes = Array(try read("\(stem).key").utf8)
        guard !bytes.isEmpty, let key = try? NIOSSLPrivateKey(bytes: bytes, format: .pem) else { return false }
        let configuration: TLSConfiguration = .makeServerConfiguration(
            certificateChain: [.certificate(certificate)], privateKey: .privateKey(key))
        return (try? NIOSSLContext(configuration: configuration)) != nil
    }

    /// openssl would ask for a passphrase, but runs in the background, where it cannot read one.
    func requireUsableCAKey() throws(SecurityError) {
        guard try read("ca.key").contains("ENCRYPTED") else { return }
        throw SecurityError(
            path: "\(path)/ca.key",
            "has a passphrase; replace it with the output of `openssl pkey -in ca.key` while you issue certificates")
    }

    /// The validity period of a new certificate, in seconds since 1970.
    ///
    /// If the new certificate replaces the one in `file`, it is backdated no further than that certificate's start
    /// date. The reason is that a cluster rejects a node's certificate if it starts before the certificate with which
    /// the node joined, which might not have been backdated. See `Credential.standing`.
    private func validity(days: Int, replacing file: String? = nil) -> ClosedRange<Int> {
        let now = Int(Date().timeIntervalSince1970)
        // If the file is missing or corrupt, there is no previous start date to respect.
        let previousStart: Int =
            file.flatMap { try? ClusterCertificates.loadCertificates("\(path)/\($0)") }?[0].notValidBefore ?? 0
        // A start date far in the future came from a wrong clock. No process has loaded that certificate, so ignore it.
        let earliestStart: Int = previousStart <= now + Self.backdatingSeconds ? min(previousStart + 1, now) : 0
        return max(now - Self.backdatingSeconds, earliestStart)...now + days * 86_400
    }

    /// The member's host names and addresses for which its certificate is not valid.
    package func missingHosts(of member: Member) throws(SecurityError) -> [String] {
        let chain: [NIOSSLCertificate] = try ClusterCertificates.loadCertificates("\(path)/\(member.name).crt")
        return member.hosts.filter { !CertifiedHosts(chain[0]).contains($0) }
    }

    package func read(_ name: String) throws(SecurityError) -> String {
        let file = "\(path)/\(name)"
        try SecretFile.requireReadable(file)
        do {
            return try String(contentsOfFile: file, encoding: .utf8)
        } catch {
            throw SecurityError(path: file, "cannot be read: \(error.reason)")
        }
    }

    /// Issues the certificate of an invited node. Its hosts are kept in `NAME.hosts` for renewals.
    package func issueCertificateForInvitedNode(_ member: Member) async throws(SecurityError) {
        _ = try await makeCertificate(member, renewing: true)
        try write(member.hosts.map { $0 + "\n" }.joined(), to: "\(member.name).hosts")
    }

    package func invitedNodes() throws -> [Member] {
        try FileManager.default.contentsOfDirectory(atPath: path).filter { $0.hasSuffix(".hosts") }.sorted().map {
            Member(
                name: String($0.dropLast(".hosts".count)), hosts: try read($0).split(separator: "\n").map(String.init))
        }
    }

    private func isValidBeyondRenewalWindow(_ certificate: String) async throws(SecurityError) -> Bool {
        let seconds = Int(SecurityDirectory.renewalWindow)
        return try await openssl.succeeds(["x509", "-checkend", "\(seconds)", "-noout", "-in", certificate])
    }

    private static func isIPAddress(_ host: String) -> Bool {
        host.contains(":") || host.allSatisfy { $0.isWholeNumber || $0 == "." }
    }

    /// Removes a file, and ignores errors because the next attempt overwrites any leftover.
    private func remove(_ name: String) { unlink("\(path)/\(name)") }
}
