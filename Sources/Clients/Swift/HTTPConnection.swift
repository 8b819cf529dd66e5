internal import KVProtocols

/// Connects to a cluster over HTTP. This file holds the code that all calls share: server selection, retries and the
/// handling of errors.
struct HTTPConnection: StoreConnection {
    let timeout: Duration
    let transport: Transport
    let routing: RoutingState
    private let combiner: CallCombiner

    init(_ transport: Transport, _ routing: RoutingState, timeout: Duration) {
        self.transport = transport
        self.routing = routing
        self.timeout = timeout
        combiner = CallCombiner(transport)
    }

    /// Returns a connection with a different timeout. It has its own combiner, because combined calls share a deadline.
    func with(timeout: Duration) -> HTTPConnection { HTTPConnection(transport, routing, timeout: timeout) }

    /// Sends the request, and retries as long as the failed attempts cannot have had an effect.
    /// - Parameters:
    ///   - combined: converts the batch result to the call's result, if the request's `operation` was sent in a batch
    ///     with other calls.
    ///   - read: converts the HTTP response to the call's result, or throws the response's error.
    func call<Result>(
        _ request: Request, combined: (BatchResult) -> Result? = { _ in nil },
        _ read: (Reply) throws(StoreError) -> Result
    ) async throws(StoreError) -> Result {
        var attempts = Attempts(within: timeout)
        return try await call(request, &attempts, combined: combined, read)
    }

    func call<Result>(
        _ request: Request, _ attempts: inout Attempts, combined: (BatchResult) -> Result? = { _ in nil },
        _ read: (Reply) throws(StoreError) -> Result
    ) async throws(StoreError) -> Result {
        try await attempts.run(isWrite: request.isWrite) { attempts throws(StoreError) in
            let server = try await select(
                request.key, requiresRecentResponse: request.isWrite || attempts.isRetry, attempts)
            switch try await combine(request, server, attempts) {
            case .alone(let slot):
                defer { if let slot { combiner.release(slot) } }
                return try await exchange(request, server, attempts, read)
            case .result(let result, let leader):
                return try accept(result, to: request, from: server.address, leader: leader, combined)
            case .failure(let error):
                report(error, at: server.address)
                throw error
            }
        }
    }

    /// The server for one attempt.
    struct Selection: Sendable {
        var address: ServerAddress
        var headers: [(String, String)]
        /// Whether the attempt must leave time for another server.
        var reservesFailoverTime: Bool
    }

    /// Selects a server, and waits until one is usable. The health probes that this starts keep running after the call
    /// has ended, so a slow address delays only the first request.
    func select(_ key: Key?, requiresRecentResponse: Bool, _ attempts: Attempts) async throws(StoreError) -> Selection {
        let search = ServerSelector.Search(
            key: key, requiresRecentResponse: requiresRecentResponse, began: .now, headStart: attempts.headStart,
            isRetry: attempts.isRetry)
        while !Task.isCancelled {
            let seen = routing.waiters.finished
            let (decision, probes) = routing.update { $0.step(search, .now) }
            for probe in probes { Task { await probe.run(for: self) } }
            switch decision {
            case .use(let address):
                return routing.read {
                    Selection(
                        address: address, headers: Transport.headers(clusterID: $0.topology.requiredID(at: address)),
                        reservesFailoverTime: $0.topology.all.count > 1 && !attempts.isRetry)
                }
            case .fail(let error): throw error
            case .wait:
                guard attempts.hasTime(after: .zero) else { throw routing.read { $0.failure } }
                await routing.waiters.wait(after: seen, limit: search.headStart / 4)
            }
        }
        throw StoreError(.unavailable, "the call was cancelled before its request was sent")
    }

    private func combine(_ request: Request, _ server: Selection, _ attempts: Attempts) async throws(StoreError)
        -> CombinedCall.Delivery
    {
        guard let operation = request.operation, attempts.mayShareRequest else { return .alone(nil) }
        let destination = CallCombiner.Destination(address: server.address, isWrite: request.isWrite)
        return try await combiner.submit(
            to: destination, headers: server.headers, supportCheckTimeout: attempts.remaining / 3
        ) {
            () throws(StoreError) in
            let due: ContinuousClock.Instant =
                .now
                + attempts.attemptTimeout(isWrite: request.isWrite, reservesFailoverTime: server.reservesFailoverTime)
            return try CombinedCall(operation, deadlines: (due, request.isWrite ? attempts.deadline : due))
        }
    }

    /// Handles the result of a call that was sent in a batch as if it were the response to a separate request: updates
    /// the routing state, and returns the value or throws the error.
    private func accept<Result>(
        _ result: BatchResult, to request: Request, from address: ServerAddress, leader: String?,
        _ convert: (BatchResult) -> Result?
    ) throws(StoreError) -> Result {
        let isServerHealthy: Bool = result.error.map { $0.kind == .invalid } ?? true
        routing.update {
            if isServerHealthy { $0.recordSuccess(address, .now) }
            if let key = request.key, let leader = leader { $0.recordLeader(key, ledBy: leader) }
        }
        if result.error == nil, let value = convert(result) { return value }
        let error: StoreError =
            result.error
            ?? StoreError(.notThisStore, "the response from \(address) is incomplete", mayHaveHappened: request.isWrite)
        report(error, at: address)
        throw error
    }

    /// Sends the request once.
    func exchange<Result>(
        _ request: Request, _ server: Selection, _ attempts: Attempts, _ read: (Reply) throws(StoreError) -> Result
    ) async throws(StoreError) -> Result {
        let limit = attempts.attemptTimeout(isWrite: request.isWrite, reservesFailoverTime: server.reservesFailoverTime)
        do throws(StoreError) {
            let response: ServerResponse
            do throws(TransportFailure) {
                // Only the server may time out a write early, because only the server knows whether the write was
                // applied.
                response = try await transport.send(
                    request.method, request.target(within: limit), to: server.address,
                    headers: request.headers + server.headers, body: request.body,
                    within: request.isWrite ? attempts.remaining : limit)
            } catch {
                throw StoreError(error, from: server.address, isWrite: request.isWrite)
            }
            let leader = response.header("kv-leader")
            routing.update {
                if response.status < 500, response.isFromNode { $0.recordSuccess(server.address, .now) }
                if let key = request.key, !leader.isEmpty { $0.recordLeader(key, ledBy: leader) }
            }
            let reply = Reply(response: response, address: server.address, isWrite: request.isWrite)
            if response.status >= 400 {
                let failure = reply.failure()
                // Pass a "not found" response to `read`, because only the caller knows whether an absent key is an
                // error.
                guard failure.code == Reply.absent else { throw failure }
            }
            return try read(reply)
        } catch {
            report(error, at: server.address)
            throw error
        }
    }

    /// Marks the address as failed in the routing state, unless any other server would have returned the same error.
    func report(_ error: StoreError, at address: ServerAddress) {
        guard ![.conflict, .invalid, .refused].contains(error.kind), !error.isCancelled,
            error.code != Reply.batchFullCode
        else { return }
        routing.update { $0.recordFailure(address, error, .now) }
    }
}

extension StoreError {
    /// The error of a call whose request got no response.
    init(_ transportFailure: TransportFailure, from address: ServerAddress, isWrite: Bool) {
        let message = "no response from \(address): \(transportFailure.reason)"
        if transportFailure.isUntrusted {
            self.init(.notThisStore, message + "; pass the path of the cluster's ca.crt as the authority")
        } else if isWrite, !transportFailure.isUnsent {
            self.init(.outcomeUnknown, message, code: transportFailure.isCancelled ? StoreError.cancelled : "")
        } else if transportFailure.isTransient || transportFailure.isCancelled {
            self.init(
                isWrite ? .notApplied : .unavailable, message,
                code: transportFailure.isCancelled ? StoreError.cancelled : "")
        } else {
            self.init(transportFailure.isUnsent ? .invalid : .notThisStore, message)
        }
    }
}
