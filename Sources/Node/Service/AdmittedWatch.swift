internal import KVLimits
package import KVNode
package import KVSecurity

/// A watch that `KeyService` has authorized, and that counts against the node's limit on watches.
package struct AdmittedWatch: Sendable {
    private struct End: Error {}

    let node: any NodeService
    let request: WatchRequest
    let place: StreamLimit.Permit
    let mayContinue: @Sendable () -> Bool

    package func makeIDs(for grant: Grant) -> WatchIDs { WatchIDs(node: node, reader: grant.reader) }

    /// Delivers changes as `NodeService.watch` does. Also returns when the token is revoked or the process stops.
    /// Call it only once.
    package func run(shortcut: WatchShortcut? = nil, deliver: (WatchReport) async throws -> Void) async throws {
        defer { withExtendedLifetime(place) {} }
        var request: WatchRequest = request
        request.shortcut = shortcut
        if let take = shortcut?.take { request.shortcut?.take = { [mayContinue] in mayContinue() && take($0) } }
        do {
            try await node.watch(request) { report in
                guard mayContinue(), !Task.isCancelled else { throw End() }
                try await deliver(report)
            }
        } catch is End {}
    }
}
