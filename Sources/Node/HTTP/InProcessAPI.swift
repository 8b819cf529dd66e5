package import KVDocuments
package import KVHTTP
internal import KVLimits
package import KVSecurity
package import KVService

extension InProcessServer {
    /// The HTTP API of a node, for the program that embeds it.
    /// - Parameter loss: the partitions that a recovery has lost, for `GET /health`.
    package init(_ service: KeyService, access: AccessControl?, loss: @escaping @Sendable () -> LossDocument?) {
        self.init(
            Routes(
                service, access: access, controllerURL: nil, maximumBodyLength: nil, usesFastPath: false, loss: loss),
            responseBudget: service.responseBudget)
    }
}
