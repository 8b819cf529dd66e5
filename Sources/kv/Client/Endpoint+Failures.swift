import FoundationEssentials
import KVClient
import KVDocuments
import KVSystem

/// Converts failed requests to error messages and exit codes.
extension Endpoint {
    static func failure(_ attempt: FailedAttempt) async -> CommandFailure {
        let server = Endpoint(url: attempt.address.url, timeout: .zero)
        switch attempt.reason {
        case .noResponse(let failure):
            let caPath: String? = TargetOptions.environmentVariable("KV_CA")
            let expiry =
                failure.isUntrusted ? await CertificateDates.expiryMessage(at: server.url, caPath: caPath) : nil
            return server.failure(failure, isWrite: attempt.isWrite, expiryMessage: expiry)
        case .response(let response): return server.failure(response, isWrite: attempt.isWrite)
        case .unusable(let message, let isTransient): return CommandFailure(.error, message, isTransient: isTransient)
        }
    }

    /// Returns the error for a request that got no response.
    /// - Parameter expiryMessage: a message about the expired certificate, if an expired certificate made the handshake
    ///   fail.
    func failure(_ transportFailure: TransportFailure, isWrite: Bool, expiryMessage: String? = nil) -> CommandFailure {
        var message = "no response from \(url): \(transportFailure.reason)"
        if transportFailure.isUntrusted { message += "; " + (expiryMessage ?? "set KV_CA to the cluster's ca.crt") }
        if transportFailure.isClosedByServer, url.hasPrefix("http://") {
            message += " (if the cluster uses TLS, use an https:// URL)"
        }
        guard isWrite, !transportFailure.isUnsent else {
            var failure = CommandFailure(.error, message, isTransient: transportFailure.isTransient)
            failure.hadNoEffect = true
            return failure
        }
        return CommandFailure(
            .outcomeUnknown, message + "; the write may take effect now, later or never",
            isTransient: transportFailure.isTransient)
    }

    func failure(_ response: ServerResponse, isWrite: Bool) -> CommandFailure {
        guard let problem = ProblemDocument(response.body), problem.code != nil else {
            return Endpoint.foreignResponseFailure(response, from: url, isWrite: isWrite)
        }
        var failure = Endpoint.failure(status: response.status, problem, isWrite: isWrite)
        failure.httpStatus = response.status
        failure.problemCode = problem.code
        failure.hadNoEffect = problem.outcome == "not_applied" && failure.code != .outcomeUnknown
        return failure
    }

    static func failure(status: Int, _ problem: ProblemDocument, isWrite: Bool) -> CommandFailure {
        // The details can quote a key, which must not be able to inject a line break.
        let message = Terminal.printable(isWrite ? problem.summary : problem.headline)
        if problem.outcome == "unknown", isWrite { return CommandFailure(.outcomeUnknown, message, isTransient: true) }
        switch status {
        case 401: return CommandFailure(.error, "\(message) (set KV_TOKEN)")
        // Other 404s (an unknown path or node, or a node without a replica) do not show whether the key exists.
        case 404 where problem.code == "not_found": return CommandFailure(.notFound, message)
        case 412: return CommandFailure(.preconditionFailed, message)
        case 408, 421: return CommandFailure(.error, message, isTransient: true)
        case 500 where isWrite && problem.outcome != "not_applied":
            return CommandFailure(.outcomeUnknown, message + "; the write may take effect now, later or never")
        case 503:
            let isNoQuorum = noQuorumCodes.contains(problem.code ?? "")
            return CommandFailure(isNoQuorum ? .noQuorum : .error, message, isTransient: true)
        case 504: return CommandFailure(isWrite ? .outcomeUnknown : .noQuorum, message, isTransient: true)
        // The disk is full, but space may be freed soon.
        case 507: return CommandFailure(.error, message, isTransient: true)
        default: return CommandFailure(.error, message)
        }
    }

    /// The error codes which indicate that too few replicas of the key's partition are currently reachable.
    private static let noQuorumCodes: Set<String> = [
        "no_quorum", "no_partition", "electing", "not_leader", "timeout", "no_nodes", "node_unreachable",
    ]

    /// The error for a response that did not come from the store, but perhaps from a proxy, a login page or another
    /// server. A write may still have reached the store, unless the status is 3xx or 4xx.
    static func foreignResponseFailure(_ response: ServerResponse, from url: String, isWrite: Bool) -> CommandFailure {
        let server = response.header("server")
        let serverNote = server.isEmpty ? "" : " (server: \(server))"
        let message =
            """
            the response from \(url) (status \(response.status)) is not from a kv server\(serverNote); check the URL \
            and any proxies
            """
        let isTransient = [502, 503, 504].contains(response.status)
        guard isWrite, !(300..<500 ~= response.status) else {
            return CommandFailure(.error, message, isTransient: isTransient)
        }
        return CommandFailure(
            .outcomeUnknown, message + "; the write may take effect now, later or never", isTransient: isTransient)
    }
}
