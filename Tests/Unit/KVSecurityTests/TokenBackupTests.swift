import KVProtocols
import Testing

@testable import KVSecurity

@Suite struct TokenBackupTests {
    private func entry(_ name: String) -> TokenFile.Entry {
        TokenFile.Entry(AccessToken(name: name), name: name, rights: .admin, prefix: nil)
    }

    @Test func `restoring a backup merges the revocations and keeps one token per name`() {
        let (first, app, leaked, own, twin) = (
            entry("first"), entry("app"), entry("leaked"), entry("own"), entry("own")
        )
        var file = TokenFile([first, leaked, own])
        #expect(file.remove("leaked") == true)
        let backup = TokenLedger(tokens: [app, leaked, twin].map(\.token), revoked: [first.token.fingerprint])
        let skipped = file.restore(backup, existing: file.ledger)
        #expect(skipped == ["own"])
        #expect(file.entries.map(\.token) == [own.token, app.token])
        #expect(Set(file.revoked) == [first.token.fingerprint, leaked.token.fingerprint])
    }

    @Test func `a backup follows the rules of a token file`() {
        let token = entry("app").token
        #expect(TokenLedger(tokens: [token], revoked: [entry("old").token.fingerprint]).backupProblem == nil)
        #expect(TokenLedger(revoked: ["short"]).backupProblem != nil)
        for field in [\TokenLedger.Token.name, \.sha256, \.rights, \.prefix] {
            var wrong = token
            wrong[keyPath: field] = "A b"
            #expect(TokenLedger(tokens: [wrong]).backupProblem != nil)
        }
    }
}
