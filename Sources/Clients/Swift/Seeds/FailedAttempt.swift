/// Why a request to one server failed.
package struct FailedAttempt: Sendable {
    package enum Reason: Sendable {
        case noResponse(TransportFailure)
        /// An error response, or a response that is not from a kv server.
        case response(ServerResponse)
        /// The probe showed that the server cannot be used.
        case unusable(String, isTransient: Bool)
    }

    package var address: ServerAddress
    package var reason: Reason
    package var isWrite: Bool

    package init(_ address: ServerAddress, _ reason: Reason, isWrite: Bool = false) {
        self.address = address
        self.reason = reason
        self.isWrite = isWrite
    }

    func error(_ policy: SeedPolicy) async -> StoreError {
        var error: StoreError
        switch reason {
        case .noResponse(let failure): error = StoreError(failure, from: address, isWrite: isWrite)
        case .response(let response): error = Reply(response: response, address: address, isWrite: isWrite).failure()
        case .unusable(let message, let isTransient): error = StoreError(isTransient ? .unavailable : .invalid, message)
        }
        if let explanation = await policy.explain?(self) {
            (error.message, error.causes.errors) = (explanation.message, [explanation.cause])
        }
        return error
    }
}

extension StoreError {
    /// Details that applications do not see, and that therefore do not affect equality.
    package struct Causes: Hashable, Sendable {
        /// The errors that `SeedPolicy.explain` returned, one for each server.
        package var errors: [any Error] = []
        var status: Int?

        package static func == (lhs: Causes, rhs: Causes) -> Bool { true }
        package func hash(into hasher: inout Hasher) {}
    }

    /// Combines the errors of a call that had no effect at any server. A server's own error takes precedence.
    init(combining errors: [StoreError], isWrite: Bool) {
        self =
            errors.first { $0.isRetryable && !$0.code.isEmpty } ?? errors.first(where: \.isRetryable) ?? errors.first
            ?? .cancellation(isWrite: isWrite, isSent: false)
        if isWrite, kind == .unavailable { kind = .notApplied }
        guard errors.count > 1 else { return }
        message = errors.map(\.message).joined(separator: "; ")
        causes.errors = errors.flatMap(\.causes.errors)
    }
}
