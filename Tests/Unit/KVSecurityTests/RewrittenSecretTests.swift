import Foundation
import Logging
import Testing

@testable import KVSecurity

@Suite struct RewrittenSecretTests {
    private func withDirectory(_ body: (SecurityDirectory) async throws -> Void) async throws {
        let directory = SecurityDirectory(path: NSTemporaryDirectory() + "kv-rewritten-\(UUID())")
        try directory.create()
        defer { #expect(throws: Never.self) { try FileManager.default.removeItem(atPath: directory.path) } }
        try await body(directory)
    }

    @Test(arguments: ["tokens.json", "worker1.key", "worker1.crt"])
    func `a rewritten file keeps its owner, group and mode`(_ name: String) async throws {
        try await withDirectory { (directory: SecurityDirectory) async throws in
            try await directory.makeAuthority(cluster: "test")
            func write() async throws {
                try TokenFile().write(to: directory.tokens)
                _ = try await directory.makeCertificate(.init(name: "worker1", hosts: ["localhost"]), renewing: true)
            }
            try await write()
            #expect(try SecretFile.requireReadable(directory.tokens).st_mode & 0o777 == 0o600)
            let path = "\(directory.path)/\(name)"
            let owner: uid_t = geteuid() == 0 ? 12_345 : geteuid()
            let group: gid_t = geteuid() == 0 ? 23_456 : getegid()
            #expect(chown(path, owner, group) == 0)
            #expect(chmod(path, 0o640) == 0)
            try await write()
            let file = try SecretFile.requireReadable(path)
            #expect(file.st_uid == owner && file.st_gid == group)
            #expect(file.st_mode & 0o777 == 0o640)
        }
    }

    @Test func `a failed write leaves no new file`() async throws {
        try await withDirectory { (directory: SecurityDirectory) async throws in
            try #require(symlink("/dev/full", "\(directory.path)/full") == 0)
            #expect(throws: SecurityError.self) {
                try SecretFile.overwrite(
                    ["ca.key", "full", "ca.crt"].map { ("\(directory.path)/\($0)", "text", 0o600) })
            }
            #expect(try FileManager.default.contentsOfDirectory(atPath: directory.path) == ["full"])
        }
    }

    @Test func `a failed reload is reported until one succeeds`() async throws {
        try await withDirectory { (directory: SecurityDirectory) async throws in
            let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
            try TokenFile().write(to: directory.tokens)
            let access = try AccessControl(path: directory.tokens)
            try directory.write("{", to: "tokens.json")
            access.reload(logger: logger)
            #expect(access.reloadError?.contains("tokens.json") == true)
            try TokenFile().write(to: directory.tokens)
            access.reload(logger: logger)
            #expect(access.reloadError == nil)
        }
    }
}
