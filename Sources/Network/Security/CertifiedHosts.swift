import Glibc
import NIOSSL

/// The host names and IP addresses for which a certificate is valid: its subject alternative names.
struct CertifiedHosts {
    private var names: [String] = []
    private var addresses: [[UInt8]] = []

    init(_ certificate: NIOSSLCertificate) {
        for name in certificate._subjectAlternativeNames() {
            if name.nameType == .ipAddress { addresses.append(Array(name.contents)) }
            if name.nameType == .dnsName { names.append(String(decoding: name.contents, as: UTF8.self).lowercased()) }
        }
    }

    /// Whether the certificate is valid for `host`. A wildcard matches the first label of a name.
    func contains(_ host: String) -> Bool {
        for (family, length) in [(AF_INET, 4), (AF_INET6, 16)] {
            var address = [UInt8](repeating: 0, count: length)
            if inet_pton(family, host, &address) == 1 { return addresses.contains(address) }
        }
        let name: String = host.lowercased()
        return names.contains(name) || names.contains("*" + name.drop { $0 != "." })
    }
}
