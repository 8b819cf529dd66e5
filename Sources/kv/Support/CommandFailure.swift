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
@_exported public import KVTransfer
import KVTransport

/// Why a command failed: a message for users, and a code that determines the exit status. If the message is empty,
/// everything was already printed.
typealias CommandFailure = TransferError

extension CommandFailure {
    var exitStatus: Int32 {
        switch code {
        case .error: 1
        case .notFound: 3
        case .preconditionFailed: 4
        case .noQuorum: 5
        case .outcomeUnknown: 6
        }
    }

    /// Converts any error. Returns `nil` for errors that the argument parser handles: usage errors, help, and exit
    /// codes.
    init?(_ error: any Error) {
        switch error {
        case let problems as ConfigurationProblems: self.init(.error, problems.description)
        case is TransferError, is StoreError, is StorageError, is SnapshotError, is CocoaError, is POSIXError:
            self.init(converting: error)
        case let error as HTTPServerError: self.init(.error, error.description)
        case let error as SecurityError: self.init(.error, error.description)
        case let error as PeerNetworkError: self.init(.error, error.message)
        case is ExitCode, is CleanExit, is ValidationError: return nil
        case let error as HTTPClientError: self.init(.error, error.description)
        default:
            // The parser's own errors have private types.
            if KV.exitCode(for: error) == .validationFailure { return nil }
            if KV.exitCode(for: error) == .success { return nil }
            self.init(.error, "\(error)")
        }
    }

}
