import Foundation
import Logging
import Testing

@testable import KVSecurity

@Suite struct CertificateTests {
    private static func withFolder(_ body: (SecurityFolder) throws -> Void) throws {
        let folder = SecurityFolder(path: NSTemporaryDirectory() + "kv-certificates-\(UUID())")
        try folder.create()
        defer { #expect(throws: Never.self) { try FileManager.default.removeItem(atPath: folder.path) } }
        try folder.makeAuthority(cluster: "test")
        try body(folder)
    }

    @Test func `certificates are made once, and anew when asked for`() throws {
        try Self.withFolder { (folder: SecurityFolder) throws in
            let member = SecurityFolder.Member(name: "worker1", hosts: ["kv.example.com", "127.0.0.1", "::1"])
            #expect(try folder.makeCertificate(member))
            let certificates = try ClusterCertificates(folder: folder.path, name: "worker1")
            #expect(certificates.end > Date(timeIntervalSinceNow: 700 * 24 * 3_600))
            #expect(try !folder.makeCertificate(member))
            #expect(try folder.makeCertificate(member, anew: true))
            // Nothing is left over, and the authority is the first.
            let authority = try Data(contentsOf: URL(fileURLWithPath: folder.path + "/ca.crt"))
            try folder.makeAuthority(cluster: "other")
            #expect(try Data(contentsOf: URL(fileURLWithPath: folder.path + "/ca.crt")) == authority)
            let files = try FileManager.default.contentsOfDirectory(atPath: folder.path).sorted()
            #expect(files == ["ca.crt", "ca.key", "worker1.crt", "worker1.key"])
        }
    }

    @Test func `tls.crt is used only by a process without a certificate of its own name`() throws {
        try Self.withFolder { (folder: SecurityFolder) throws in
            #expect(try folder.makeCertificate(.init(name: "tls", hosts: ["localhost"])))
            _ = try ClusterCertificates(folder: folder.path, name: "worker1")
            try folder.write("not a certificate", to: "worker1.crt")
            let error = #expect(throws: SecurityError.self) {
                try ClusterCertificates(folder: folder.path, name: "worker1")
            }
            #expect(error?.path == folder.path + "/worker1.crt")
        }
    }

    @Test func `a host name adds no identity to a certificate that has one`() throws {
        try Self.withFolder { (folder: SecurityFolder) throws in
            #expect(try folder.makeCertificate(.init(name: "worker1", hosts: ["worker2.process.kv.invalid"])))
            let certificate = try ClusterCertificates.certificates(folder.path + "/worker1.crt")[0]
            #expect(ClusterCertificates.processes(in: certificate) == ["worker1"])
        }
    }

    @Test func `a key may have the group access that fsGroup adds`() throws {
        try Self.withFolder { (folder: SecurityFolder) throws in
            #expect(try folder.makeCertificate(.init(name: "worker1", hosts: ["localhost"])))
            let (key, owner) = (folder.path + "/worker1.key", geteuid() == 0 ? 12_345 : geteuid())
            #expect(chown(key, owner, getegid()) == 0 && chmod(key, 0o660) == 0 && chmod(folder.path, 0o2770) == 0)
            #expect(try SecretFile.check(key, user: owner) == nil)
            #expect(chmod(key, 0o664) == 0)
            #expect(throws: SecurityError.self) { try SecretFile.check(key, user: owner) }
        }
    }

    /// The owners and modes that Compose and Kubernetes give to secrets.
    @Test func `a key is taken as containers have it, and refused when its own user left it open`() throws {
        try Self.withFolder { (folder: SecurityFolder) throws in
            #expect(try folder.makeCertificate(.init(name: "worker1", hosts: ["localhost"])))
            let key = folder.path + "/worker1.key"
            let owner = geteuid() == 0 ? 12_345 : geteuid()
            #expect(chown(key, owner, getegid()) == 0)
            for mode in [0o600, 0o400] {
                #expect(chmod(key, mode_t(mode)) == 0)
                #expect(try SecretFile.check(key, user: owner) == nil)
            }
            for mode in [0o640, 0o644] {
                #expect(chmod(key, mode_t(mode)) == 0)
                let open = #expect(throws: SecurityError.self) { try SecretFile.check(key, user: owner) }
                #expect(open?.path == key && open?.problem.contains("chmod 600") == true)
                let remark = try SecretFile.check(key, user: owner + 1)
                #expect((remark != nil) == (mode == 0o644), "everybody may read it")
            }
            let missing = #expect(throws: SecurityError.self) {
                try ClusterCertificates(folder: folder.path, name: "worker2")
            }
            #expect(missing?.description.contains("kv security init") == true)
        }
    }

    @Test(.timeLimit(.minutes(1))) func `a renewed certificate is taken over while the process runs`() async throws {
        let folder = SecurityFolder(path: NSTemporaryDirectory() + "kv-certificates-\(UUID())")
        try folder.create()
        defer { #expect(throws: Never.self) { try FileManager.default.removeItem(atPath: folder.path) } }
        try folder.makeAuthority(cluster: "test")
        let member = SecurityFolder.Member(name: "worker1", hosts: ["localhost"])
        #expect(try folder.makeCertificate(member))
        let certificates = try ClusterCertificates(folder: folder.path, name: "worker1")
        let following = Task {
            await certificates.follow(logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
        }
        defer { following.cancel() }
        #expect(certificates.renewedClient == nil)
        #expect(try folder.makeCertificate(member, anew: true))
        while certificates.renewedClient == nil { try await Task.sleep(for: .milliseconds(50)) }
    }
}
