import Foundation
import Logging
import NIOSSL
import Testing

@testable import KVSecurity

@Suite struct CertificateTests {
    private static func withDirectory(_ body: (SecurityDirectory) async throws -> Void) async throws {
        let directory = SecurityDirectory(path: NSTemporaryDirectory() + "kv-certificates-\(UUID())")
        try directory.create()
        defer { #expect(throws: Never.self) { try FileManager.default.removeItem(atPath: directory.path) } }
        try await directory.makeAuthority(cluster: "test")
        try await body(directory)
    }

    @Test func `certificates are created once and regenerated on request`() async throws {
        try await Self.withDirectory { (directory: SecurityDirectory) async throws in
            let member = SecurityDirectory.Member(name: "worker1", hosts: ["kv.example.com", "127.0.0.1", "::1"])
            #expect(try await directory.makeCertificate(member))
            let certificates = try ClusterCertificates(directory: directory.path, name: "worker1")
            #expect(certificates.expiresAt > Date(timeIntervalSinceNow: 700 * 24 * 3_600))
            #expect(try await !directory.makeCertificate(member))
            #expect(try await directory.makeCertificate(member, renewing: true))
            // Nothing is left over, and the CA is still the first one.
            let authority = try Data(contentsOf: URL(fileURLWithPath: directory.path + "/ca.crt"))
            try await directory.makeAuthority(cluster: "other")
            #expect(try Data(contentsOf: URL(fileURLWithPath: directory.path + "/ca.crt")) == authority)
            let files = try FileManager.default.contentsOfDirectory(atPath: directory.path).sorted()
            #expect(files == ["ca.crt", "ca.key", "worker1.crt", "worker1.key"])
        }
    }

    private static func start(of name: String, in directory: SecurityDirectory) throws -> Int {
        try ClusterCertificates.loadCertificates("\(directory.path)/\(name).crt")[0].notValidBefore
    }

    /// Replaces the certificate of worker1 with one that is valid for a day, from this many seconds after now.
    private static func issue(
        in directory: SecurityDirectory, offset: Int = -60, process: String = "worker1",
        usage: String = "serverAuth, clientAuth", isSelfSigned: Bool = false
    ) async throws {
        let start = Int(Date().timeIntervalSince1970) + offset
        let order = OpenSSL.CertificateSpec(
            subject: ["CN = worker1"],
            extensions: [
                "extendedKeyUsage = \(usage)", "subjectAltName = URI:\(ClusterCertificates.identityURI(process))",
            ],
            validity: start...start + 86_400)
        try await OpenSSL(directory: directory.path).issue(order, as: "worker1", isSelfSigned: isSelfSigned)
    }

    @Test func `certificates are backdated, but never to before the one that they replace`() async throws {
        try await Self.withDirectory { (directory: SecurityDirectory) async throws in
            let member = SecurityDirectory.Member(name: "worker1", hosts: ["localhost"])
            func isBackdated(_ name: String) throws -> Bool {
                try Self.start(of: name, in: directory) <= Int(Date().timeIntervalSince1970) - 3_600
            }
            #expect(try await directory.makeCertificate(member) && isBackdated("worker1") && isBackdated("ca"))
            try await Self.issue(in: directory, offset: -600)
            let previous = try Self.start(of: "worker1", in: directory)
            #expect(try await directory.makeCertificate(member, renewing: true))
            #expect(try Self.start(of: "worker1", in: directory) == previous + 1)
            try await Self.issue(in: directory, offset: 86_000)
            #expect(try await directory.makeCertificate(member, renewing: true) && isBackdated("worker1"))
        }
    }

    @Test func `files that peers would reject do not replace working ones`() async throws {
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let defects: [(String, (SecurityDirectory) async throws -> Void)] = [
            ("is not valid until", { try await Self.issue(in: $0, offset: 7_200) }),
            ("expired at", { try await Self.issue(in: $0, offset: -200_000) }),
            ("does not identify worker1", { try await Self.issue(in: $0, process: "worker2") }),
            ("is not signed", { try await Self.issue(in: $0, isSelfSigned: true) }),
            ("is not signed", { try await Self.issue(in: $0, usage: "serverAuth") }),
            ("is not signed", { try await Self.issue(in: $0, usage: "clientAuth") }),
            ("is not a valid private key", { try $0.write($0.read("ca.key"), to: "worker1.key") }),
        ]
        try await Self.withDirectory { (directory: SecurityDirectory) async throws in
            let member = SecurityDirectory.Member(name: "worker1", hosts: ["localhost"])
            #expect(try await directory.makeCertificate(member))
            let certificates = try ClusterCertificates(directory: directory.path, name: "worker1")
            for (message, spoil) in defects {
                let working = certificates.client.certificateChain
                try await spoil(directory)
                #expect(!certificates.reload(logger) && certificates.client.certificateChain == working, "\(message)")
                #expect(certificates.problem?.contains(message) == true, "\(message)")
                #expect(try await directory.makeCertificate(member, renewing: true) && certificates.reload(logger))
                #expect(certificates.problem == nil && certificates.client.certificateChain != working)
            }
        }
    }

    @Test func `a process that started with a certificate that peers reject loads any replacement`() async throws {
        try await Self.withDirectory { (directory: SecurityDirectory) async throws in
            try await Self.issue(in: directory, isSelfSigned: true)
            let certificates = try ClusterCertificates(directory: directory.path, name: "worker1")
            try await Self.issue(in: directory, offset: 7_200)
            #expect(certificates.reload(Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }))
            #expect(certificates.problem?.hasPrefix("uses a certificate that peers reject") == true)
        }
    }

    @Test func `a certificate covers its addresses in any notation, and a wildcard matches one label`() async throws {
        try await Self.withDirectory { (directory: SecurityDirectory) async throws in
            let hosts = ["DB1.example.com", "*.pods.example.com", "10.0.0.1", "fd00::1"]
            #expect(try await directory.makeCertificate(.init(name: "worker1", hosts: hosts)))
            let covered = ["db1.EXAMPLE.com", "a.pods.example.com", "10.0.0.1", "fd00:0:0::1"]
            let missing = ["10.0.0.2", "a.b.pods.example.com", "db1", "fd00::2", "pods.example.com"]
            #expect(try directory.missingHosts(of: .init(name: "worker1", hosts: covered + missing)) == missing)
        }
    }

    @Test func `tls.crt is used only by a process without a certificate of its own name`() async throws {
        try await Self.withDirectory { (directory: SecurityDirectory) async throws in
            #expect(try await directory.makeCertificate(.init(name: "tls", hosts: ["localhost"])))
            _ = try ClusterCertificates(directory: directory.path, name: "worker1")
            try directory.write("not a certificate", to: "worker1.crt")
            let error = #expect(throws: SecurityError.self) {
                try ClusterCertificates(directory: directory.path, name: "worker1")
            }
            #expect(error?.path == directory.path + "/worker1.crt")
        }
    }

    @Test func `a host name adds no identity to a certificate that has one`() async throws {
        try await Self.withDirectory { (directory: SecurityDirectory) async throws in
            #expect(try await directory.makeCertificate(.init(name: "worker1", hosts: ["worker2.process.kv.invalid"])))
            let certificate = try ClusterCertificates.loadCertificates(directory.path + "/worker1.crt")[0]
            #expect(ClusterCertificates.processNames(in: certificate) == ["worker1"])
        }
    }

    @Test func `a key may have the group access that fsGroup adds`() async throws {
        try await Self.withDirectory { (directory: SecurityDirectory) async throws in
            #expect(try await directory.makeCertificate(.init(name: "worker1", hosts: ["localhost"])))
            let (key, owner) = (directory.path + "/worker1.key", geteuid() == 0 ? 12_345 : geteuid())
            #expect(chown(key, owner, getegid()) == 0 && chmod(key, 0o660) == 0 && chmod(directory.path, 0o2770) == 0)
            #expect(try SecretFile.checkKeyPermissions(key, user: owner) == nil)
            #expect(chmod(key, 0o664) == 0)
            #expect(throws: SecurityError.self) { try SecretFile.checkKeyPermissions(key, user: owner) }
        }
    }

    /// The owners and modes that Compose and Kubernetes give to secrets.
    @Test func `a key with container permissions is accepted, but one its owner exposed is rejected`() async throws {
        try await Self.withDirectory { (directory: SecurityDirectory) async throws in
            #expect(try await directory.makeCertificate(.init(name: "worker1", hosts: ["localhost"])))
            let key = directory.path + "/worker1.key"
            let owner = geteuid() == 0 ? 12_345 : geteuid()
            #expect(chown(key, owner, getegid()) == 0)
            for mode in [0o600, 0o400] {
                #expect(chmod(key, mode_t(mode)) == 0)
                #expect(try SecretFile.checkKeyPermissions(key, user: owner) == nil)
            }
            for mode in [0o640, 0o644] {
                #expect(chmod(key, mode_t(mode)) == 0)
                let open = #expect(throws: SecurityError.self) { try SecretFile.checkKeyPermissions(key, user: owner) }
                #expect(open?.path == key && open?.problem.contains("chmod 600") == true)
                let remark = try SecretFile.checkKeyPermissions(key, user: owner + 1)
                #expect((remark != nil) == (mode == 0o644), "everybody may read it")
            }
            let missing = #expect(throws: SecurityError.self) {
                try ClusterCertificates(directory: directory.path, name: "worker2")
            }
            #expect(missing?.description.contains("kv security init") == true)
        }
    }

    @Test(.timeLimit(.minutes(1))) func `a renewed certificate is reloaded while the process runs`() async throws {
        let directory = SecurityDirectory(path: NSTemporaryDirectory() + "kv-certificates-\(UUID())")
        try directory.create()
        defer { #expect(throws: Never.self) { try FileManager.default.removeItem(atPath: directory.path) } }
        try await directory.makeAuthority(cluster: "test")
        let member = SecurityDirectory.Member(name: "worker1", hosts: ["localhost"])
        #expect(try await directory.makeCertificate(member))
        let certificates = try ClusterCertificates(directory: directory.path, name: "worker1")
        let following = Task {
            await certificates.watchFiles(logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
        }
        defer { following.cancel() }
        #expect(certificates.renewedClient == nil)
        #expect(try await directory.makeCertificate(member, renewing: true))
        while certificates.renewedClient == nil { try await Task.sleep(for: .milliseconds(50)) }
    }
}
