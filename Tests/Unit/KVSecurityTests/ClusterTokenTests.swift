import Foundation
import KVProtocols
import Logging
import Testing

@testable import KVSecurity

@Suite final class ClusterTokenTests {
    private let directory = SecurityDirectory(path: NSTemporaryDirectory() + "kv-ledger-\(UUID())")
    private let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    private let secret = AccessToken(name: "app")
    private var entry: TokenFile.Entry { .init(secret, name: "app", rights: .write, prefix: nil) }

    init() throws {
        try SecurityDirectory(path: directory.path + "/.kv").create()
        try TokenFile([entry]).write(to: directory.tokens)
    }

    deinit { try? FileManager.default.removeItem(atPath: directory.path) }

    private func start() throws -> AccessControl {
        let access = try AccessControl(path: directory.tokens)
        try access.loadClusterTokens(inDataDirectory: directory.path)
        return access
    }

    private func rights(_ access: AccessControl) -> Grant.Rights? {
        access.grantIfValid(authorization: "Bearer \(secret.text)")?.rights
    }

    private func edit(_ access: AccessControl, _ text: String) throws {
        try directory.write(text, to: "tokens.json")
        access.reload(logger: logger)
    }

    @Test func mergingIsIndependentOfOrder() {
        var narrow = entry.token
        narrow.rights = "read"
        let (wide, edited) = (TokenLedger(tokens: [entry.token]), TokenLedger(tokens: [narrow]))
        #expect(wide.merging(edited) == edited && edited.merging(wide) == edited)
        let revoked = wide.revoking("app")
        #expect(revoked.tokens.isEmpty && revoked.encodedBytes < wide.encodedBytes)
        #expect(revoked.merging(edited) == revoked && edited.merging(revoked) == revoked)
    }

    @Test func aRevocationSurvivesARestartAndAnOutdatedController() throws {
        let access = try start()
        access.receive(TokenLedger(revoked: [entry.token.fingerprint]))
        #expect(rights(access) == nil && !access.tokenReport.saved)
        access.saveClusterTokens(logger: logger)
        #expect(access.tokenReport.saved)
        let restarted = try start()
        restarted.receive(TokenLedger(tokens: [entry.token]))
        #expect(rights(restarted) == nil)
        #expect(restarted.tokenReport.ledger?.revoked == [entry.token.fingerprint])
    }

    @Test(arguments: [false, true]) func deletingAnEntryIsPermanentOnceTokensAreShared(isShared: Bool) throws {
        let (access, original) = (try start(), try directory.read("tokens.json"))
        if isShared { access.receive(TokenLedger()) }
        try edit(access, #"{"tokens": []}"#)
        #expect(rights(access) == nil)
        try edit(access, original)
        #expect(rights(access) == (isShared ? nil : .write))
    }

    @Test(arguments: [false, true]) func aVerifiedTokenFollowsEditsAndRevocations(isRevoked: Bool) throws {
        let (access, original, field) = (try start(), try directory.read("tokens.json"), "Bearer \(secret.text)")
        let token = VerifiedToken(authorization: field, grant: try access.grant(authorization: field), access: access)
        #expect(token.isStillValid && token.matches(authorization: field))
        for other in ["", field + "0", String(field.dropLast()), field.dropLast() + "x"] {
            #expect(!token.matches(authorization: other))
        }
        access.receive(TokenLedger())
        #expect(token.isStillValid)
        if isRevoked {
            access.receive(TokenLedger(revoked: [entry.token.fingerprint]))
        } else {
            try edit(access, original.replacing("write", with: "read"))
        }
        #expect([token.isStillValid, token.isStillValid] == [false, false])
    }

    @Test func editsApplyButAnOlderFileChangesNothing() throws {
        let (access, original) = (try start(), try directory.read("tokens.json"))
        access.receive(TokenLedger())
        try edit(access, original.replacing("write", with: "admin"))
        access.receive(TokenLedger(tokens: [entry.token]))
        #expect(rights(access) == .admin)
        try edit(access, #"{"tokens": [], "changed": 1}"#)
        #expect(rights(access) == .admin)
    }

    @Test func anotherNodeCanRevokeTokensButNotAddThem() throws {
        let (access, other) = (try start(), AccessToken(name: "other"))
        let added = TokenFile.Entry(other, name: "other", rights: .admin, prefix: nil).token
        let ledger = TokenLedger(tokens: [added], revoked: [entry.token.fingerprint, "unknown"])
        access.applyRevocations(of: ledger, isVerified: true)
        #expect(rights(access) == nil)
        #expect(access.tokenReport.digest == TokenLedger(revoked: [entry.token.fingerprint]).digest)
    }

    @Test(arguments: [false, true]) func anUnverifiedRevocationStaysInMemory(isConfirmed: Bool) throws {
        let (access, ledger) = (try start(), TokenLedger(revoked: [entry.token.fingerprint]))
        access.receive(TokenLedger())
        let report = access.tokenReport
        access.applyRevocations(of: ledger, isVerified: false)
        #expect(rights(access) == nil && access.tokenReport == report)
        access.saveClusterTokens(logger: logger)
        #expect(rights(try start()) == .write)
        if isConfirmed { access.applyRevocations(of: ledger, isVerified: true) }
        access.endSuspensions()
        #expect(rights(access) == (isConfirmed ? nil : .write))
    }

    @Test func aFailedSaveIsReportedAndRetried() throws {
        let access = try start()
        try FileManager.default.removeItem(atPath: directory.path + "/.kv")
        access.receive(TokenLedger(revoked: [entry.token.fingerprint]))
        access.saveClusterTokens(logger: logger)
        #expect(rights(access) == nil && !access.tokenReport.saved)
        try SecurityDirectory(path: directory.path + "/.kv").create()
        access.saveClusterTokens(logger: logger)
        #expect(access.tokenReport.saved)
        try directory.write("{", to: ".kv/cluster-tokens.json")
        #expect(throws: SecurityError.self) { try self.start() }
    }
}
