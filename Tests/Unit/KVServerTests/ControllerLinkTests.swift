import Foundation
import NIOCore
import Testing

@testable import KVServer

@Suite struct ControllerLinkTests {
    @Test func `a failure to reach the controller is described in plain language`() {
        let connectionRefused = IOError(errnoCode: ECONNREFUSED, reason: "connect")
        #expect(ControllerLinkError.reason(of: connectionRefused) == "connection refused")
        #expect(ControllerLinkError.reason(of: ChannelError.connectTimeout(.seconds(1))) == "the connection timed out")
        #expect(ControllerLinkError.reason(of: ChannelError.eof) == "the connection was lost")
        struct Inner: Error {}
        #expect(ControllerLinkError.reason(of: Inner()).hasPrefix("the connection failed"))
        #expect(
            ControllerLinkError(address: "h:1", reason: "connection refused").description == "h:1: connection refused")
    }
}
