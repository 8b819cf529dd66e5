internal import FoundationEssentials
import NIOSSL

/// The contents of a process's `ca.crt`, certificate and key, and the TLS configurations that are built from them.
struct CertificateFiles {
    let httpClientConfiguration: TLSConfiguration
    let expiresAt: Date
    let caExpiresAt: Date
    let caPublicKeys: Set<[UInt8]>
    let hosts: CertifiedHosts
    let httpServerContext: NIOSSLContext
    let peerServerContext: NIOSSLContext
    let peerClientContext: NIOSSLContext
    /// A warning about the key file's permissions, if any.
    let permissionWarning: String?
    private let certificate: NIOSSLCertificate

    /// - Parameter paths: the paths of `ca.crt`, the certificate and the key, in that order.
    init(_ paths: [String]) throws(SecurityError) {
        let caCertificates = try ClusterCertificates.loadCertificates(paths[0])
        let chain = try ClusterCertificates.loadCertificates(paths[1])
        permissionWarning = try SecretFile.checkKeyPermissions(paths[2])
        certificate = chain[0]
        hosts = CertifiedHosts(chain[0])
        expiresAt = ClusterCertificates.earliestExpiry(of: chain.prefix(1))
        caExpiresAt = ClusterCertificates.earliestExpiry(of: caCertificates + chain.dropFirst())
        do {
            let key = NIOSSLPrivateKeySource.privateKey(try NIOSSLPrivateKey(file: paths[2], format: .pem))
            let sources = chain.map { NIOSSLCertificateSource.certificate($0) }
            var server = TLSConfiguration.makeServerConfigurationWithMTLS(
                certificateChain: sources, privateKey: key, trustRoots: .certificates(caCertificates))
            server.minimumTLSVersion = .tlsv13
            peerServerContext = try NIOSSLContext(configuration: server)
            // Browsers and clients may have no certificate.
            server.certificateVerification = .optionalVerification
            server.minimumTLSVersion = .tlsv12
            httpServerContext = try NIOSSLContext(configuration: server)

            var outbound = ClusterCertificates.clientConfiguration(caCertificates)
            outbound.certificateChain = sources
            outbound.privateKey = key
            httpClientConfiguration = outbound
            // The host name is not verified, because `PeerHub` checks instead that the certificate was issued to the
            // dialled node, whatever that node's address is.
            outbound.certificateVerification = .noHostnameVerification
            outbound.minimumTLSVersion = .tlsv13
            peerClientContext = try NIOSSLContext(configuration: outbound)
            caPublicKeys = Set(try caCertificates.map { try $0.extractPublicKey().toSPKIBytes() })
        } catch {
            throw SecurityError(path: paths[2], "is not a valid private key for \(paths[1]): \(error)")
        }
    }

    /// Returns the reason why a peer with the same `ca.crt` and clock would reject the certificate now; `nil` if the
    /// peer would accept it.
    func rejectionReason(forProcess name: String) -> String? {
        let (now, start) = (Date(), Date(timeIntervalSince1970: TimeInterval(certificate.notValidBefore)))
        if now < start {
            return "is not valid until \(start.ISO8601Format()); check the clocks of this machine and of its issuer"
        }
        if now > expiresAt { return "expired at \(expiresAt.ISO8601Format()); renew it with `kv security init`" }
        guard ClusterCertificates.processNames(in: certificate).contains(name) else {
            return "does not identify \(name); copy that process's certificate and key"
        }
        do {
            try TrialHandshake.run(server: peerServerContext, client: peerClientContext)
            return nil
        } catch {
            return "is not signed for server and client authentication by a valid CA in ca.crt; copy the current "
                + "ca.crt, certificate and key"
        }
    }
}
