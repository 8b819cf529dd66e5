internal import FoundationEssentials
import NIOSSL

/// The contents of a process's `ca.crt`, certificate and key, and the TLS configurations that are built from them.
struct CertificateFiles {
    let client: TLSConfiguration
    let end: Date
    let caExpiry: Date
    let authorityKeys: Set<[UInt8]>
    let hosts: CertifiedHosts
    let http: NIOSSLContext
    let peerServer: NIOSSLContext
    let peerClient: NIOSSLContext
    /// A warning about the key file's permissions, if any.
    let permissionWarning: String?
    private let certificate: NIOSSLCertificate

    /// - Parameter paths: the paths of `ca.crt`, the certificate and the key, in that order.
    init(_ paths: [String]) throws(SecurityError) {
        let authority = try ClusterCertificates.certificates(paths[0])
        let chain = try ClusterCertificates.certificates(paths[1])
        permissionWarning = try SecretFile.check(paths[2])
        certificate = chain[0]
        hosts = CertifiedHosts(chain[0])
        end = ClusterCertificates.end(of: chain.prefix(1))
        caExpiry = ClusterCertificates.end(of: authority + chain.dropFirst())
        do {
            let key = NIOSSLPrivateKeySource.privateKey(try NIOSSLPrivateKey(file: paths[2], format: .pem))
            let sources = chain.map { NIOSSLCertificateSource.certificate($0) }
            var server = TLSConfiguration.makeServerConfigurationWithMTLS(
                certificateChain: sources, privateKey: key, trustRoots: .certificates(authority))
            server.minimumTLSVersion = .tlsv13
            peerServer = try NIOSSLContext(configuration: server)
            // Browsers and clients may have no certificate.
            server.certificateVerification = .optionalVerification
            server.minimumTLSVersion = .tlsv12
            http = try NIOSSLContext(configuration: server)

            var dialling = ClusterCertificates.clientConfiguration(authority)
            dialling.certificateChain = sources
            dialling.privateKey = key
            client = dialling
            // `PeerHub` checks that the peer has the name of the dialled node, whatever its address is.
            dialling.certificateVerification = .noHostnameVerification
            dialling.minimumTLSVersion = .tlsv13
            peerClient = try NIOSSLContext(configuration: dialling)
            authorityKeys = Set(try authority.map { try $0.extractPublicKey().toSPKIBytes() })
        } catch {
            throw SecurityError(path: paths[2], "is not a valid private key for \(paths[1]): \(error)")
        }
    }

    /// Returns the reason why a peer with the same `ca.crt` and clock would reject the certificate now; `nil` if the
    /// peer would accept it.
    func defect(forProcess name: String) -> String? {
        let (now, start) = (Date(), Date(timeIntervalSince1970: TimeInterval(certificate.notValidBefore)))
        if now < start {
            return "is not valid until \(start.ISO8601Format()); check the clocks of this machine and of its issuer"
        }
        if now > end { return "expired at \(end.ISO8601Format()); renew it with `kv security init`" }
        guard ClusterCertificates.processes(in: certificate).contains(name) else {
            return "does not identify \(name); copy that process's certificate and key"
        }
        do {
            try TrialHandshake.run(server: peerServer, client: peerClient)
            return nil
        } catch {
            return "is not signed for server and client authentication by a valid CA in ca.crt; copy the current "
                + "ca.crt, certificate and key"
        }
    }
}
