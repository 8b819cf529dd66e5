import Foundation
import KVSecurity
import Logging
import Testing

@Suite struct AccessTests {
    /// Passes `body` a directory with a token file.
    private static func withTokens(
        _ rights: [(String, Grant.Rights, String?)], _ body: (SecurityDirectory, [String: String]) async throws -> Void
    ) async throws {
        let directory = SecurityDirectory(path: NSTemporaryDirectory() + "kv-access-\(UUID())")
        try directory.create()
        defer { #expect(throws: Never.self) { try FileManager.default.removeItem(atPath: directory.path) } }
        var texts: [String: String] = [:]
        var file = TokenFile()
        for (name, rights, prefix) in rights {
            let token = AccessToken(name: name)
            texts[name] = token.text
            file.set(.init(token, name: name, rights: rights, prefix: prefix))
        }
        try file.write(to: directory.tokens)
        try await body(directory, texts)
    }

    @Test func `a token grants its permissions as a bearer token and as a password`() async throws {
        try await Self.withTokens([("app", .write, "jobs/"), ("admin", .admin, nil)]) { directory, texts in
            let access = try AccessControl(path: directory.tokens)
            let (app, admin) = (try #require(texts["app"]), try #require(texts["admin"]))
            let grant = try access.grant(authorization: "Bearer \(app)")
            #expect(grant == Grant(name: "app", rights: .write, prefix: Array("jobs/".utf8)))
            #expect(grant.covers("jobs/1".utf8) && !grant.covers("job".utf8) && !grant.isProcess)
            let password = Data("anybody:\(admin)".utf8).base64EncodedString()
            #expect(try access.grant(authorization: "basic \(password)").rights == .admin)
            for scheme in ["Bearer ", "bearer ", "BEARER   "] {
                #expect(access.grantIfValid(authorization: scheme + app) == grant)
            }
        }
    }

    @Test func `a missing or invalid token is rejected`() async throws {
        try await Self.withTokens([("app", .write, nil), ("admin", .admin, nil)]) { directory, texts in
            let access = try AccessControl(path: directory.tokens)
            let app = try #require(texts["app"])
            let others = ["Digest ", "Bearers ", "Beare ", " Bearer ", "Bearer\t", "Basic "].map { $0 + app }
            for field in [nil, "", "Bearer ", "Bearer", "Basic !", "Basic YQ==", "Basic /zph"] + others {
                #expect(throws: AccessControl.AuthenticationError.missing) { try access.grant(authorization: field) }
            }
            let secret = app.dropFirst("app".count)
            for token in [app + "0", String(app.dropLast()), "admin\(secret)", "nobody\(secret)", "app", "."] {
                #expect(throws: AccessControl.AuthenticationError.invalid) {
                    try access.grant(authorization: "Bearer \(token)")
                }
                #expect(access.grantIfValid(authorization: "Bearer \(token)") == nil)
            }
            // After many failures, responses no longer reveal whether a token was wrong. Valid tokens keep working.
            for _ in 0..<200 {
                #expect(throws: AccessControl.AuthenticationError.self) {
                    try access.grant(authorization: "Bearer nobody.0")
                }
            }
            #expect(throws: AccessControl.AuthenticationError.tooManyFailures) {
                try access.grant(authorization: "Bearer nobody.0")
            }
            #expect(try access.grant(authorization: "Bearer \(app)").name == "app")
        }
    }

    @Test func `a changed token file is reloaded, and a malformed one is ignored`() async throws {
        try await Self.withTokens([("old", .read, nil)]) { directory, texts in
            let access = try AccessControl(path: directory.tokens)
            let old = try #require(texts["old"])
            let following = Task {
                await access.watchTokenFile(logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
            }
            defer { following.cancel() }
            let new = AccessToken(name: "new")
            try Data("{".utf8).write(to: URL(fileURLWithPath: directory.tokens))
            try await Task.sleep(for: .milliseconds(1_500))
            #expect(access.grantIfValid(authorization: "Bearer \(old)") != nil)
            try TokenFile([.init(new, name: "new", rights: .read, prefix: nil)]).write(to: directory.tokens)
            while access.grantIfValid(authorization: "Bearer \(new.text)") == nil {
                try await Task.sleep(for: .milliseconds(20))
            }
            #expect(access.grantIfValid(authorization: "Bearer \(old)") == nil)
        }
    }

    @Test func `the token file contains no secret and is accessible only to its owner`() async throws {
        try await Self.withTokens([("app", .write, "jobs/")]) { directory, texts in
            let text = try String(contentsOfFile: directory.tokens, encoding: .utf8)
            let secret = try #require(texts["app"]).dropFirst("app.".count)
            #expect(secret.count == 64 && !text.contains(secret))
            let mode =
                try FileManager.default.attributesOfItem(atPath: directory.tokens)[.posixPermissions] as? NSNumber
            #expect(mode?.intValue == 0o600)
        }
    }

    @Test(arguments: [
        (#"{}"#, "tokens is missing"), (#"{"tokens":[{"name":"a"}]}"#, "sha256 is missing"),
        (#"{"tokens":[{"name":"a","sha256":"00","rights":"read"}]}"#, "64 hexadecimal"),
        (#"{"tokens":[{"name":"A","sha256":"00","rights":"read"}]}"#, "1 to 63 characters"),
        (#"{"tokens":[{"name":"a","sha256":"00","rights":"all"}]}"#, "rights"),
        (#"{"tokens":[{"name":"a","sha256":"HASH","rights":"admin","prefix":"b"}]}"#, "prefix"),
    ]) func `the error for an invalid token file names the problem`(text: String, problem: String) throws {
        let path = NSTemporaryDirectory() + "kv-tokens-\(UUID())"
        defer { unlink(path) }
        try Data(text.replacing("HASH", with: String(repeating: "0a", count: 32)).utf8).write(
            to: URL(fileURLWithPath: path))
        let error = #expect(throws: SecurityError.self) { try TokenFile(path: path) }
        #expect(error?.description.contains(problem) == true && error?.path == path, "\(String(describing: error))")
    }
}
