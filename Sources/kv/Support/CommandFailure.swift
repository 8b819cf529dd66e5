import ArgumentParser
import AsyncHTTPClient
import FoundationEssentials
import KVClient
import KVConfiguration
import KVEssentials
import KVHTTP
import KVProtocols
import KVSecurity
import KVSnapshot
import KVSystem
import KVTransport

/// Why a command failed: a message for users and an exit code for scripts.
struct CommandFailure: Error, Hashable {
    enum Code: Int32, Hashable {
        case error = 1
        case notFound = 3
        case preconditionFailed = 4
        /// Nothing was written; the command may be repeated.
        case noQuorum = 5
        /// A write may take effect now, later or never.
        case outcomeUnknown = 6
    }

    var code: Code
    /// The message to print; empty if everything was already printed.
    var message: String
    /// Whether the same request may succeed shortly, because no server responded or a server rejected it temporarily.
    /// Even after a transient failure, a write may have taken effect; `code` shows whether its outcome is unknown.
    var isTransient = false
    /// Whether a write was never sent, or the server confirmed that it was not applied. Only then may the write be
    /// resent.
    var hadNoEffect = false
    /// The HTTP status, if a kv server rejected the request.
    var httpStatus: Int?
    /// The `code` field of the server's error response. Unlike `httpStatus`, it is kept when the failures of several
    /// endpoints are combined.
    var problemCode: String?

    var isDiskFull: Bool { problemCode == "disk_full" }

    init(_ code: Code, _ message: String, isTransient: Bool = false) {
        self.code = code
        self.message = message
        self.isTransient = isTransient
    }

    /// Combines the failures of a request that had no effect at any endpoint. A specific exit code takes precedence
    /// over `.error`.
    init(combining failures: [CommandFailure]) {
        let heading: String = "the request failed at every endpoint that was tried:"
        var messages: [String] = []
        for failure in failures {
            // The failure may itself be a combination of failures, so remove its heading.
            let message = String(failure.message.trimmingPrefix(heading + "\n  "))
            if !message.isEmpty, !messages.contains(message) { messages.append(message) }
        }
        if messages.count > 1 { messages.insert(heading, at: 0) }
        self.init(
            failures.first { $0.code != .error }?.code ?? .error, messages.joined(separator: "\n  "),
            isTransient: failures.contains(where: \.isTransient))
        problemCode = failures.lazy.compactMap(\.problemCode).first
    }

    /// Converts any error. Returns `nil` for errors that the argument parser handles: usage errors, help, and exit
    /// codes.
    init?(_ error: any Error) {
        switch error {
        case let failure as CommandFailure: self = failure
        case let problems as ConfigurationProblems: self.init(.error, problems.description)
        case let error as StoreError: self.init(error)
        case let error as StorageError: self.init(.error, CommandFailure.text(of: error))
        case let error as HTTPServerError: self.init(.error, error.description)
        case let error as SecurityError: self.init(.error, error.description)
        case let error as SnapshotError: self.init(.error, error.description)
        case let error as PeerNetworkError: self.init(.error, error.message)
        case is ExitCode, is CleanExit, is ValidationError: return nil
        case let error as CocoaError: self.init(.error, (error.filePath.map { "\($0): " } ?? "") + error.reason)
        case let error as POSIXError: self.init(.error, error.reason)
        case let error as HTTPClientError: self.init(.error, error.description)
        default:
            // The parser's own errors have private types.
            if KV.exitCode(for: error) == .validationFailure { return nil }
            if KV.exitCode(for: error) == .success { return nil }
            self.init(.error, "\(error)")
        }
    }

    init(_ error: StoreError) {
        let code: Code =
            switch error.kind {
            case .conflict: .preconditionFailed
            case .notApplied, .unavailable: .noQuorum
            case .outcomeUnknown: .outcomeUnknown
            default: .error
            }
        self.init(
            code, Terminal.printable(error.message),
            isTransient: [.notApplied, .unavailable, .outcomeUnknown].contains(error.kind) && !error.isCancelled)
        problemCode = error.code
    }

    private static func text(of error: StorageError) -> String {
        var text = error.message
        if !error.path.isEmpty { text += " [\(error.path)]" }
        if !error.cause.isEmpty { text += " (\(error.cause))" }
        return text
    }
}
