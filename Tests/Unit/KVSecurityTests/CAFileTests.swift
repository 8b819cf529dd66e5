import Foundation
import KVTestSupport
import NIOSSL
import Testing

@testable import KVSecurity

@Suite struct CAFileTests {
    @Test func `a replaced file is loaded, and a missing or partial one is not`() async throws {
        let directory = try TestDirectory()
        var texts: [String] = []
        for name in ["first", "second"] {
            let security = SecurityDirectory(path: "\(directory.path)/\(name)")
            try security.create()
            try await security.makeAuthority(cluster: name)
            texts.append(try String(contentsOfFile: "\(security.path)/ca.crt", encoding: .utf8))
        }
        let path = "\(directory.path)/first/ca.crt"
        let file = try CAFile(path: path)
        func expectTrust(in index: Int, sourceLocation: SourceLocation = #_sourceLocation) throws {
            let trust = file.trust(forceCheck: true)
            let roots = NIOSSLTrustRoots.certificates(try NIOSSLCertificate.fromPEMBytes(Array(texts[index].utf8)))
            #expect(
                trust.generation == index && trust.configuration.trustRoots == roots, sourceLocation: sourceLocation)
            #expect(trust.configuration.certificateVerification == .fullVerification, sourceLocation: sourceLocation)
        }
        try expectTrust(in: 0)
        try FileManager.default.removeItem(atPath: path)
        try expectTrust(in: 0)
        for text in ["", String(texts[1].prefix(200))] {
            try text.write(toFile: path, atomically: true, encoding: .utf8)
            try expectTrust(in: 0)
        }
        try texts[1].write(toFile: path, atomically: true, encoding: .utf8)
        try expectTrust(in: 1)
        try expectTrust(in: 1)
    }
}
