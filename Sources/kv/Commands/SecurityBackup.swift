import ArgumentParser
import FoundationEssentials
import KVEssentials
import KVProtocols
import KVSecurity
import KVServer

extension Security {
    /// `kv security save`
    struct SaveTokens: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "save", abstract: "Save the tokens' hashes and the revocations to a file.",
            discussion: "The file contains no secrets. A snapshot includes the same if it is saved with an admin token."
        )

        @OptionGroup var options: TokenOptions
        @OptionGroup var overwriting: OverwriteOptions
        @Argument(help: "The file to write.", completion: .file()) var file: String

        func run() async throws {
            try overwriting.checkCanOverwrite(file, holding: TokenLedger.self)
            let ledger = try await options.store().fetchBackup()
            let encoder = JSONEncoder()
            encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
            let bytes: [UInt8] = try Array(encoder.encode(ledger)) + [UInt8(ascii: "\n")]
            try FileReplacement(sharedPath: file).commit(bytes)
            Output.note(
                "saved \(counted(ledger.tokens.count, "token")) and \(counted(ledger.revoked.count, "revocation")) to \(file)"
            )
        }
    }

    /// `kv security restore`
    struct RestoreTokens: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "restore", abstract: "Add the tokens and revocations from a file of `kv security save`.",
            discussion: """
                A token that is revoked in the file or in the cluster stays revoked. Other tokens of the cluster stay \
                valid. For a new cluster, use --config before its first start, so that it never accepts a revoked token.
                """)

        @OptionGroup var options: TokenOptions
        @Argument(help: "The file to read.", completion: .file()) var file: String

        func run() async throws {
            let backup = try readBackup()
            let validTokenCount = try await options.store().restore(backup)
            Output.note("restored \(file); the cluster has \(counted(validTokenCount, "valid token"))")
        }

        private func readBackup() throws(CommandFailure) -> TokenLedger {
            let problem: String
            do {
                let backup = try JSONDecoder().decode(
                    TokenLedger.self, from: Data(contentsOfFile: file, limit: 8 * TokenLedger.maximumEncodedBytes))
                guard let backupProblem = backup.backupProblem else { return backup }
                problem = backupProblem
            } catch is DecodingError {
                problem = "it is not a file of `kv security save`"
            } catch {
                problem = error.reason
            }
            throw CommandFailure(.error, "cannot restore tokens from \(file): \(problem)")
        }
    }
}
