import AsyncHTTPClient
import Foundation
import NIOCore
import NIOSSL
import Testing

@testable import KVClient

/// Whether a request can have reached the store. A write that may have reached it is never resent.
@Suite struct TransportFailureTests {
    static let unsent: [any Error] = [
        HTTPClientError.connectTimeout, HTTPClientError.getConnectionFromPoolTimeout, HTTPClientError.invalidURL,
        IOError(errnoCode: ECONNREFUSED, reason: "connect"), NIOSSLError.handshakeFailed(.zeroReturn),
    ]
    static let perhapsSent: [any Error] = [
        HTTPClientError.remoteConnectionClosed, HTTPClientError.deadlineExceeded, HTTPClientError.readTimeout,
        IOError(errnoCode: ECONNRESET, reason: "read"), NIOSSLError.uncleanShutdown, NIOSSLError.readInInvalidTLSState,
        BoringSSLError.syscallError, ChannelError.eof, CancellationError(), NIOTooManyBytesError(maxBytes: 1),
    ]

    @Test(arguments: unsent.indices) func `a request whose connection was never established is classified as unsent`(
        _ index: Int
    ) {
        #expect(TransportFailure(Self.unsent[index]).isUnsent, "\(Self.unsent[index])")
    }

    @Test(arguments: perhapsSent.indices) func `a request whose connection broke may have been sent`(_ index: Int) {
        let silence = TransportFailure(Self.perhapsSent[index])
        #expect(!silence.isUnsent && !silence.isUntrusted, "\(Self.perhapsSent[index])")
    }
}
