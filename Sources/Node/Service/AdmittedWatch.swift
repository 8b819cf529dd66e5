internal import KVLimits
package import KVNode
package import KVSecurity

/// A watch that `KeyService` has authorized, and that counts against the node's limit on watches.
package struct AdmittedWatch: Sendable {
    private struct WatchEnded: Error {}

    let node: any NodeService
    let request: WatchRequest
    /// `nil` if the requests that share the watch hold the permits.
    var permit: StreamLimit.Permit?
    /// Returns `false` once the client's token is revoked or the process is stopping.
    package let mayContinue: @Sendable () -> Bool

    /// Creates the encoder that turns this watch's positions into the IDs from which a client can resume.
    package func makeIDEncoder(for grant: Grant) -> WatchIDEncoder {
        WatchIDEncoder(node: node, readOnlyToken: grant.readOnlyTokenName)
    }

    /// Delivers changes as `NodeService.watch` does. Also returns when the token is revoked or the process stops.
    /// Each call starts at the request's position.
    package func run(fastPath: WatchFastPath? = nil, deliver: (WatchReport) async throws -> Void) async throws {
        defer { withExtendedLifetime(permit) {} }
        var request: WatchRequest = request
        request.fastPath = fastPath
        if let trySend = fastPath?.trySend {
            request.fastPath?.trySend = { [mayContinue] in mayContinue() && trySend($0) }
        }
        do {
            try await node.watch(request) { report in
                guard mayContinue(), !Task.isCancelled else { throw WatchEnded() }
                try await deliver(report)
            }
        } catch is WatchEnded {}
    }
}
