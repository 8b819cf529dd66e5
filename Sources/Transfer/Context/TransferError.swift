public import FoundationEssentials
package import KVClient
import KVEssentials
import KVProtocols
import KVSnapshot
import KVSystem

/// Why a save, a restore or another transfer failed.
public struct TransferError: Error, Hashable, Sendable, CustomStringConvertible {
    /// Classifies errors by how a caller can react.
    public enum Code: Hashable, Sendable {
        /// Any failure that has no code of its own, such as a corrupt file or a missing permission.
        case error
        case notFound
        /// Keys of the cluster are not in the state that the operation needs.
        case preconditionFailed
        /// Too few replicas were available. The operation may be repeated.
        case noQuorum
        /// A write may take effect now, later or never.
        case outcomeUnknown
    }

    public var code: Code
    /// What went wrong and what to do about it, for a person.
    public var message: String
    /// Whether the same request may succeed shortly, because no server responded or a server rejected it temporarily.
    /// Even after a transient failure, a write may have taken effect; `code` shows whether its outcome is unknown.
    package var isTransient = false
    /// Whether a write was never sent, or the server confirmed that it was not applied. Only then may the write be
    /// resent.
    package var hadNoEffect = false
    /// The HTTP status, if a kv server rejected the request.
    package var httpStatus: Int?
    /// The `code` field of the server's error response. Unlike `httpStatus`, it is kept when the failures of several
    /// endpoints are combined.
    package var problemCode: String?

    package var isDiskFull: Bool { problemCode == "disk_full" }

    package init(_ code: Code, _ message: String, isTransient: Bool = false) {
        self.code = code
        self.message = message
        self.isTransient = isTransient
    }

    /// Combines the failures of a request that had no effect at any endpoint. A specific exit code takes precedence
    /// over `.error`.
    package init(combining failures: [TransferError]) {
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

    public var description: String { message }

    package init(converting error: any Error) {
        switch error {
        case let failure as TransferError: self = failure
        case let error as StoreError: self.init(error)
        case let error as StorageError: self.init(.error, Self.text(of: error))
        case let error as CocoaError: self.init(.error, (error.filePath.map { "\($0): " } ?? "") + error.reason)
        case let error as POSIXError: self.init(.error, error.reason)
        case is CancellationError: self.init(.error, "the call was cancelled")
        default: self.init(.error, "\(error)")
        }
    }

    package init(_ error: StoreError) {
        let causes: [TransferError] = error.causes.errors.compactMap { $0 as? TransferError }
        guard causes.isEmpty else {
            self = causes.count == 1 ? causes[0] : TransferError(combining: causes)
            return
        }
        let code: Code =
            switch error.kind {
            case _ where error.code == "not_found": .notFound
            case .conflict: .preconditionFailed
            case .notApplied, .unavailable: .noQuorum
            case .outcomeUnknown: .outcomeUnknown
            default: .error
            }
        self.init(
            code, Terminal.printable(error.message),
            isTransient: [.notApplied, .unavailable, .outcomeUnknown].contains(error.kind) && !error.isCancelled)
        problemCode = error.code
        httpStatus = error.status
        hadNoEffect = !error.mayHaveHappened
    }

    private static func text(of error: StorageError) -> String {
        var text = error.message
        if !error.path.isEmpty { text += " [\(error.path)]" }
        if !error.cause.isEmpty { text += " (\(error.cause))" }
        return text
    }
}

extension TransferError: LocalizedError {
    public var errorDescription: String? { message }
}
