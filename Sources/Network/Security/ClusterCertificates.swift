public import FoundationEssentials
package import KVProtocols
internal import KVSystem
public import Logging
public import NIOCore
public import NIOSSL
internal import Synchronization

/// One process's certificate, and the CA that issues the certificates of its cluster.
///
/// They are loaded from a directory that holds `ca.crt`, and this process's `NAME.crt` and `NAME.key`. A certificate
/// from that CA proves a process's name, and the cluster map decides whether that process belongs to the cluster.
/// Renewed files are applied while the process runs: see `watchFiles`.
public final class ClusterCertificates: Sendable {
    private static let pollInterval = Duration.seconds(2)
    private static let day: TimeInterval = 24 * 3_600

    /// The name of this process.
    package let name: String
    /// The paths of `ca.crt`, the certificate and the key, in that order.
    private let paths: [String]
    /// The files' change stamps (`SecretFile.changeStamp`) from the first read, so that `watchFiles` detects a change
    /// that happened before it was called.
    private let firstStamps: [[Int64]]
    private let files: Mutex<CertificateFiles>
    private let lastProblem = Mutex<String?>(nil)
    private let renewalCount = Atomic(0)
    private let connections = TrustedConnections()

    /// The TLS configuration for clients of this cluster's HTTP servers. It presents this process's certificate, and
    /// requires the server's certificate to match the requested name or address.
    public var client: TLSConfiguration { files.locked { $0.httpClientConfiguration } }
    /// The current TLS configuration for HTTP clients (`client`) if renewed files have been loaded, and otherwise
    /// `nil`. An HTTP client that was created with the original configuration must pass this value with each request.
    public var renewedClient: TLSConfiguration? { renewalCount.load(ordering: .relaxed) == 0 ? nil : client }
    /// When this process's certificate expires.
    public var expiresAt: Date { files.locked { $0.expiresAt } }
    /// The earliest expiry of a CA in `ca.crt` or in the chain of this process's certificate.
    package var caExpiresAt: Date { files.locked { $0.caExpiresAt } }

    /// Why new certificate files were not loaded, or why peers reject the certificate in use. `watchFiles` updates
    /// this.
    package var problem: String? { lastProblem.locked { $0 } }

    /// Returns those of `hosts`, which are host names or addresses, for which the certificate in use is not valid.
    package func uncoveredHosts(_ hosts: [String]) -> [String] {
        let certified: CertifiedHosts = files.locked { $0.hosts }
        return hosts.filter { !certified.contains($0) }
    }

    /// Loads the certificate files of the process `name` from `directory`.
    /// - Throws: `SecurityError` if a file cannot be loaded, or if other users can read the key.
    public init(directory: String, name: String) throws(SecurityError) {
        self.name = name
        // If `NAME.crt` does not exist, fall back to `tls.crt`. The pods of a Kubernetes StatefulSet share their mount
        // paths, so the files cannot be named after a pod.
        let usesGenericName: Bool =
            SecretFile.changeStamp("\(directory)/\(name).crt").isEmpty
            && !SecretFile.changeStamp("\(directory)/tls.crt").isEmpty
        let stem: String = usesGenericName ? "tls" : name
        paths = ["\(directory)/ca.crt", "\(directory)/\(stem).crt", "\(directory)/\(stem).key"]
        firstStamps = paths.map(SecretFile.changeStamp)
        files = Mutex(try CertificateFiles(paths))
    }

    static func earliestExpiry(of certificates: some Sequence<NIOSSLCertificate>) -> Date {
        Date(timeIntervalSince1970: TimeInterval(certificates.map(\.notValidAfter).min() ?? 0))
    }

    /// Watches the certificate files until cancelled. Applies renewed files to new connections within seconds, and
    /// warns daily if the certificate expires soon or has expired.
    ///
    /// If peers would reject the new files but accept the current ones, the current ones stay in use. The error is
    /// logged once, and the new files are rechecked until they are valid.
    public func watchFiles(logger: Logger) async {
        var seen = (stamps: firstStamps, signals: ReloadSignal.count)
        var needsReload = false
        var warnedAt = Date.distantPast
        if let permissionWarning = files.locked({ $0.permissionWarning }) { logger.warning("\(permissionWarning)") }
        checkCertificateInUse(logger)
        while !Task.isCancelled {
            warnOfExpiry(logger, &warnedAt)
            do { try await Task.sleep(for: ClusterCertificates.pollInterval) } catch { return }
            let current = (stamps: paths.map(SecretFile.changeStamp), signals: ReloadSignal.count)
            if current != seen || needsReload {
                seen = current
                needsReload = !reload(logger)
                if !needsReload { warnedAt = .distantPast }
            } else if problem != nil {
                checkCertificateInUse(logger)
            }
        }
    }

    /// - Returns: whether the files on disk are now in use.
    func reload(_ logger: Logger) -> Bool {
        let previous: CertificateFiles = files.locked { $0 }
        let renewed: CertificateFiles
        do throws(SecurityError) {
            renewed = try CertificateFiles(paths)
            if let reason = renewed.rejectionReason(forProcess: name), previous.rejectionReason(forProcess: name) == nil
            {
                throw SecurityError(path: paths[1], reason)
            }
        } catch {
            if updateProblem("has not loaded its new certificate files, and keeps using the previous ones: \(error)") {
                logger.error(
                    "failed to reload the certificate; the previous one stays in use", metadata: ["error": "\(error)"])
            }
            return false
        }
        files.locked { $0 = renewed }
        renewalCount.add(1, ordering: .relaxed)
        logger.notice("certificate reloaded", metadata: ["end": "\(renewed.expiresAt)"])
        if !previous.caPublicKeys.isSubset(of: renewed.caPublicKeys) {
            connections.distrustAll()
            logger.notice("a CA was removed: closing the connections that were authenticated by certificate")
        }
        checkCertificateInUse(logger)
        return true
    }

    private func checkCertificateInUse(_ logger: Logger) {
        let reason: String? = files.locked { $0 }.rejectionReason(forProcess: name).map { "\(paths[1]) \($0)" }
        guard updateProblem(reason.map { "uses a certificate that peers reject: \($0)" }), let reason else { return }
        logger.error("peers reject the certificate of this process", metadata: ["error": "\(reason)"])
    }

    /// - Returns: whether the problem has changed.
    private func updateProblem(_ problem: String?) -> Bool {
        lastProblem.locked { exchange(&$0, with: problem) != problem }
    }

    private func warnOfExpiry(_ logger: Logger, _ warnedAt: inout Date) {
        let (now, expiresAt, caExpiresAt) = (Date(), expiresAt, caExpiresAt)
        guard now >= warnedAt + ClusterCertificates.day else { return }
        if caExpiresAt < now + TimeInterval(Heartbeat.caWarningSeconds) {
            warnedAt = now
            logger.warning(
                "a CA \(caExpiresAt < now ? "has expired" : "expires soon"); see `kv security replace-ca --help`",
                metadata: ["end": "\(caExpiresAt)"])
        }
        guard expiresAt < now + SecurityDirectory.renewalWindow else { return }
        warnedAt = now
        let state = expiresAt < now ? "has expired, so peers and clients reject it" : "expires soon"
        logger.warning(
            "the certificate of this process \(state); run `kv security init` and copy the new files to this machine",
            metadata: ["end": "\(expiresAt)"])
    }

    /// The TLS configuration for clients without a certificate of their own.
    /// - Parameter authority: the path of `ca.crt`.
    public static func client(authority: String) throws(SecurityError) -> TLSConfiguration {
        clientConfiguration(try loadCertificates(authority))
    }

    /// The TLS configuration for a node that has not saved its credentials yet. All arguments are PEM texts.
    package static func client(ca: String, certificate: String, key: String) throws -> TLSConfiguration {
        var client = clientConfiguration(try NIOSSLCertificate.fromPEMBytes(Array(ca.utf8)))
        client.certificateChain = try NIOSSLCertificate.fromPEMBytes(Array(certificate.utf8)).map { .certificate($0) }
        client.privateKey = .privateKey(try NIOSSLPrivateKey(bytes: Array(key.utf8), format: .pem))
        return client
    }

    static func clientConfiguration(_ authority: [NIOSSLCertificate]) -> TLSConfiguration {
        var client = TLSConfiguration.makeClientConfiguration()
        client.trustRoots = .certificates(authority)
        client.minimumTLSVersion = .tlsv12
        return client
    }

    static func loadCertificates(_ path: String) throws(SecurityError) -> [NIOSSLCertificate] {
        try SecretFile.requireReadable(path)
        do {
            let found = try NIOSSLCertificate.fromPEMFile(path)
            guard !found.isEmpty else { throw SecurityError(path: path, "contains no certificate") }
            return found
        } catch let error as SecurityError {
            throw error
        } catch {
            throw SecurityError(
                path: path, "is not a valid PEM certificate; use the file that `kv security init` created")
        }
    }

    /// The URI that identifies a process in its certificate. Host names and addresses only specify where the process
    /// can be reached.
    public static func identityURI(_ name: String) -> String { "urn:kv:process:\(name)" }

    /// The suffix of a host name that identifies a process, for issuers that cannot write URIs, such as Helm. The
    /// domain never resolves.
    private static let identityDomain: String = ".process.kv.invalid"

    /// The names of the processes that a certificate identifies. Host names are ignored if the certificate has an
    /// identity URI.
    static func processNames(in certificate: NIOSSLCertificate) -> [String] {
        var (uris, hosts): ([String], [String]) = ([], [])
        for name in certificate._subjectAlternativeNames() {
            guard let text = String(validating: name.contents, as: UTF8.self) else { continue }
            if name.nameType == .uri, text.hasPrefix(identityURI("")) {
                uris.append(String(text.dropFirst(identityURI("").count)))
            } else if name.nameType == .dnsName, text.hasSuffix(identityDomain) {
                hosts.append(String(text.dropLast(identityDomain.count)))
            }
        }
        return uris.isEmpty ? hosts : uris
    }

    // MARK: Connections

    /// Registers a connection. When a CA is removed from `ca.crt`, the registered connections that were authenticated
    /// by a certificate are closed. Call this before creating the TLS handler.
    /// - Parameter isPeer: whether the connection uses `peerHandler`, which always authenticates by certificate.
    package func track(_ channel: any Channel, isPeer: Bool) { connections.add(channel, isPeer: isPeer) }

    /// Whether the connection was registered with `track`, and no CA has been removed from `ca.crt` since then.
    package func isTrusted(_ channel: any Channel) -> Bool { connections.contains(channel) }

    /// The TLS handler for an HTTP server connection. Client certificates are optional.
    public func httpHandler() -> NIOSSLServerHandler {
        NIOSSLServerHandler(context: files.locked { $0.httpServerContext })
    }

    /// The mutual TLS handler for a connection between peers. Both sides must have a certificate.
    /// - Parameter isInbound: whether the other side opened the connection.
    public func peerHandler(isInbound: Bool) throws -> NIOSSLHandler {
        isInbound
            ? NIOSSLServerHandler(context: files.locked { $0.peerServerContext })
            : try NIOSSLClientHandler(context: files.locked { $0.peerClientContext }, serverHostname: nil)
    }
}

extension Channel {
    /// The cluster process names in the peer's certificate. The peer has proved that it holds the certificate's key.
    /// Empty before the handshake, without a certificate, and without TLS. Call only on the channel's event loop.
    public func certifiedNames() -> [String] {
        do {
            guard let certificate = try pipeline.syncOperations.nioSSL_peerCertificate() else { return [] }
            return ClusterCertificates.processNames(in: certificate)
        } catch {
            return []  // the connection does not use TLS
        }
    }

    /// Returns the process names in the peer's certificate, and the time at which it became valid. The names are the
    /// same as `certifiedNames`, so they may be empty. Call only on the channel's event loop.
    package func credential() -> Credential {
        let certificate: NIOSSLCertificate? = try? pipeline.syncOperations.nioSSL_peerCertificate()
        return Credential(
            names: certificate.map(ClusterCertificates.processNames) ?? [],
            validFrom: certificate.map { Int($0.notValidBefore) })
    }
}
