import Foundation
import Logging
import Testing

@testable import KVSecurity

/// Kubernetes links each file of a secret into a directory, which it replaces as a whole when the secret changes.
@Suite struct LinkedSecretTests {
    @Test(.timeLimit(.minutes(1))) func `tokens become valid or invalid when the symlink is swapped`() async throws {
        let directory = NSTemporaryDirectory() + "kv-linked-\(UUID())"
        let files = FileManager.default
        defer { #expect(throws: Never.self) { try files.removeItem(atPath: directory) } }
        let token = AccessToken(name: "app")
        for (name, entries) in [
            ("old", []), ("new", [TokenFile.Entry(token, name: "app", rights: .write, prefix: nil)]),
        ] {
            try files.createDirectory(atPath: "\(directory)/\(name)", withIntermediateDirectories: true)
            try TokenFile(entries).write(to: "\(directory)/\(name)/tokens.json")
        }
        func link(_ name: String) throws {
            try files.createSymbolicLink(atPath: "\(directory)/next", withDestinationPath: name)
            #expect(rename("\(directory)/next", "\(directory)/data") == 0)
        }
        try link("old")
        try files.createSymbolicLink(atPath: "\(directory)/tokens.json", withDestinationPath: "data/tokens.json")
        let access = try AccessControl(path: "\(directory)/tokens.json")
        let following = Task {
            await access.watchTokenFile(logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
        }
        defer { following.cancel() }
        let field = "Bearer \(token.text)"
        #expect(access.grantIfValid(authorization: field) == nil)
        try link("new")
        while access.grantIfValid(authorization: field) == nil { try await Task.sleep(for: .milliseconds(50)) }
        let grant = try #require(access.grantIfValid(authorization: field))
        #expect(access.isStillValid(authorization: field, grant))
        try link("old")
        while access.isStillValid(authorization: field, grant) { try await Task.sleep(for: .milliseconds(50)) }
    }
}
