import Foundation
import Logging
import Testing

@testable import KVSecurity

@Suite struct RewrittenSecretTests {
    private func withDirectory(_ body: (SecurityDirectory) throws -> Void) throws {
        let directory = SecurityDirectory(path: NSTemporaryDirectory() + "kv-rewritten-\(UUID())")
        try directory.create()
        defer { #expect(throws: Never.self) { try FileManager.default.removeItem(atPath: directory.path) } }
        try body(directory)
    }

    @Test(arguments: ["tokens.json", "worker1.key", "worker1.crt"])
    func `a rewritten file keeps its owner, group and mode`(_ name: String) throws {
        try withDirectory { (directory: SecurityDirectory) throws in
            try directory.makeAuthority(cluster: "test")
            func write() throws {
                try TokenFile().write(to: directory.tokens)
                _ = try directory.makeCertificate(.init(name: "worker1", hosts: ["localhost"]), renewing: true)
            }
            try write()
            #expect(try SecretFile.requireReadable(directory.tokens).st_mode & 0o777 == 0o600)
            let path = "\(directory.path)/\(name)"
            let owner: uid_t = geteuid() == 0 ? 12_345 : geteuid()
            let group: gid_t = geteuid() == 0 ? 23_456 : getegid()
            #expect(chown(path, owner, group) == 0)
            #expect(chmod(path, 0o640) == 0)
            try write()
            let file = try SecretFile.requireReadable(path)
            #expect(file.st_uid == owner && file.st_gid == group)
            #expect(file.st_mode & 0o777 == 0o640)
        }
    }

    @Test func `a failed write leaves no new file`() throws {
        try withDirectory { (directory: SecurityDirectory) throws in
            try #require(symlink("/dev/full", "\(directory.path)/full") == 0)
            #expect(throws: SecurityError.self) {
                try SecretFile.overwrite(
                    ["ca.key", "full", "ca.crt"].map { ("\(directory.path)/\($0)", "text", 0o600) })
            }
            #expect(try FileManager.default.contentsOfDirectory(atPath: directory.path) == ["full"])
        }
    }

    @Test func `a failed reload is reported until one succeeds`() throws {
        try withDirectory { (directory: SecurityDirectory) throws in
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
