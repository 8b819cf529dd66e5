internal import AsyncHTTPClient
internal import FoundationEssentials
import Glibc
internal import NIOCore
internal import NIOPosix
internal import NIOSSL
import SystemPackage

/// Why a request got no complete response from a server.
package struct TransportFailure: Error, Hashable {
    /// The reason, as a human-readable clause.
    package var reason: String
    /// Whether it is certain that no part of the request reached the store.
    package var isUnsent = false
    /// Whether another attempt may succeed.
    package var isTransient = true
    /// Whether the server's certificate is missing or not trusted.
    package var isUntrusted = false
    /// Whether the request timed out waiting for the response.
    package var isTimedOut = false
    package var isCancelled = false
    /// Whether the server closed the connection without a response, as some servers do when they expect TLS.
    package var isClosedByServer = false

    /// Classifies an error that the HTTP client raised or propagated.
    package init(_ error: any Error) {
        switch error {
        case let error as HTTPClientError:
            let isInvalidAddress = TransportFailure.invalidAddressErrors.contains(error)
            reason = TransportFailure.reason(of: error)
            isUnsent =
                isInvalidAddress
                || [.connectTimeout, .getConnectionFromPoolTimeout, .tlsHandshakeTimeout].contains(error)
            isTimedOut = error == .deadlineExceeded || error == .readTimeout
            isCancelled = error == .cancelled
            isTransient = !isInvalidAddress && !isCancelled
            isClosedByServer = error == .remoteConnectionClosed
        case let error as IOError:
            reason = TransportFailure.reason(of: error)
            isUnsent = error.errnoCode == ECONNREFUSED
        case let error as NIOConnectionError:
            isUnsent = true
            reason =
                switch error.connectionErrors.first?.error {
                case let cause as IOError: TransportFailure.reason(of: cause)
                case nil: "cannot resolve the host name \(error.host)"
                default: "cannot connect"
                }
        case is NIOTooManyBytesError:
            reason = "the response exceeds \(Transport.maximumResponseLength >> 20) MiB"
            isTransient = false
        case NIOSSLError.handshakeFailed(let cause) where TransportFailure.isDisconnect(cause):
            // A port forwarder accepts and closes connections while its server is down.
            reason = "the connection was closed during the TLS handshake"
            isUnsent = true
        case NIOSSLError.handshakeFailed, NIOSSLError.noCertificateToValidate, NIOSSLError.unableToValidateCertificate,
            is NIOSSLExtraError:
            reason = "the TLS handshake failed or the server's certificate is not trusted"
            isUnsent = true
            isTransient = false
            isUntrusted = true
        case ChannelError.connectTimeout:
            reason = "the connection timed out"
            isUnsent = true
        case is NIOSSLError, is BoringSSLError, is ChannelError:
            // The connection was established, so something may have been sent over it.
            reason = "the connection was lost"
        case is CancellationError:
            reason = "interrupted"
            isTransient = false
            isCancelled = true
        default:
            reason = "the connection failed (\(error))"
        }
    }

    private static func isDisconnect(_ error: BoringSSLError) -> Bool {
        switch error {
        case .sslError(let stack): stack.contains(.eofDuringHandshake)
        case .zeroReturn, .syscallError: true
        default: false
        }
    }

    private static func reason(of error: HTTPClientError) -> String {
        switch error {
        case .connectTimeout, .getConnectionFromPoolTimeout, .tlsHandshakeTimeout: "the connection timed out"
        case .deadlineExceeded, .readTimeout: "the request timed out"
        case .remoteConnectionClosed: "the server closed the connection before responding"
        default: error.shortDescription
        }
    }

    private static func reason(of error: IOError) -> String {
        Errno(rawValue: error.errnoCode).description.lowercased()
    }

    /// The errors for a malformed address. They are permanent, because a retry would use the same address.
    private static let invalidAddressErrors: [HTTPClientError] = [.invalidURL, .emptyHost, .emptyScheme]
}
