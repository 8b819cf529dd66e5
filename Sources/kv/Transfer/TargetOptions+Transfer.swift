import KVClient

extension TargetOptions {
    /// The context of a transfer to or from the cluster, whose events go to standard error.
    func context(node: String? = nil, writesInternalRecords: Bool = false) throws -> TransferContext {
        var context = TransferContext(
            try store(node: node, writesInternalRecords: writesInternalRecords), report: TransferPrinter.shared.show)
        context.requestTimeout = .milliseconds(timeoutMilliseconds)
        if let requestedTimeout { context.revocationTimeout = .milliseconds(requestedTimeout.milliseconds) }
        return context
    }
}
