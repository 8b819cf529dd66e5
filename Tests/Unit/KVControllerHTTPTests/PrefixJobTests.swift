import HTTPTypes
import HummingbirdCore
import KVHTTP
import NIOCore
import NIOHTTP1
import Synchronization
import Testing

@Suite struct PrefixJobTests {
    /// A node with pages of 7 and 5 keys, and then `last`.
    private static func node(then last: @escaping @Sendable () -> Response) -> FakeNode {
        FakeNode("worker1") { seen in
            if seen.target.hasSuffix("cursor=Qg") { return last() }
            let isSecond: Bool = seen.target.hasSuffix("cursor=QQ")
            return PrefixPage(count: isSecond ? 5 : 7, nextCursor: isSecond ? "Qg" : "QQ").response
        }
    }

    @Test(arguments: [("GET", "/count"), ("DELETE", "/keys?prefix=a")])
    func `a request runs to its end unless it has a cursor or a timeout`(method: String, target: String) async throws {
        let node = Self.node { PrefixPage(count: 1, nextCursor: nil).response }
        try await withCluster(nodes: [node]) { (cluster: Cluster) async throws in
            let method = try #require(HTTPMethodName(rawValue: method))
            #expect(try await cluster.request(method, target).body == #"{"count":13,"next_cursor":null}"# + "\n")
            for parameter in ["cursor=", "timeout=5000"] {
                let page = try await cluster.request(method, target + (target == "/count" ? "?" : "&") + parameter)
                #expect(page.body == #"{"count":7,"next_cursor":"QQ"}"# + "\n")
            }
        }
    }

    @Test(arguments: [
        ("GET", "/count", 503), ("DELETE", "/keys?prefix=a&dry_run=true", 503), ("DELETE", "/keys?prefix=a", 504),
    ])
    func `a failure has the progress, and an unknown outcome after a delete`(
        method: String, target: String, status: Int
    ) async throws {
        let node = Self.node { Problem.serviceUnavailable("no_partition", "the cause").response(requestID: "id") }
        try await withCluster(nodes: [node]) { (cluster: Cluster) async throws in
            let response = try await cluster.request(try #require(HTTPMethodName(rawValue: method)), target)
            #expect(response.status == status)
            #expect(response.body.contains(#""count":12,"next_cursor":"Qg""#) && response.body.contains("the cause"))
            #expect(response.body.contains(status == 504 ? #""outcome":"unknown""# : #""outcome":"not_applied""#))
        }
    }
}
