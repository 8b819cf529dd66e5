internal import KVProtocols

/// Connects to a cluster over HTTP. This file holds the code that all calls share: server selection, retries and the
/// handling of errors.
struct HTTPConnection: StoreConnection {
    let timeout: Duration
    let transport: Transport
    let routing: RoutingState
    let seeds: SeedRouter
    /// Whether a call is tried once at each seed, instead of at its key's leader until the timeout.
    let usesOnlySeeds: Bool
    private let combiner: CallCombiner

    init(
        _ transport: Transport, _ seeds: SeedRouter, timeout: Duration, discoversNodes: Bool = true,
        usesOnlySeeds: Bool = false, routing: RoutingState? = nil
    ) {
        self.transport = transport
        self.routing = routing ?? RoutingState(seeds.givenAddresses, discoversNodes: discoversNodes && !usesOnlySeeds)
        self.seeds = seeds
        self.usesOnlySeeds = usesOnlySeeds
        self.timeout = timeout
        combiner = CallCombiner(transport)
    }

    /// Returns a connection with a different timeout. It has its own combiner, because combined calls share a deadline.
    func with(timeout: Duration) -> HTTPConnection { with(transport, timeout: timeout) }

    func with(_ transport: Transport, timeout: Duration) -> HTTPConnection {
        HTTPConnection(transport, seeds, timeout: timeout, usesOnlySeeds: usesOnlySeeds, routing: routing)
    }

    func send(_ request: APIRequest) async throws(StoreError) -> ServerResponse {
        guard !usesOnlySeeds else {
            return try await tryEachSeed(isWrite: request.isWrite) { server, limit throws(StoreError) in
                try await exchange(request, with: server, within: limit)
            }
        }
        var retryBudget = RetryBudget(within: timeout)
        return try await retryBudget.run(isWrite: request.isWrite) { retryBudget throws(StoreError) in
            let selected = try await selectServer(
                request.routingKey, requiresRecentResponse: request.isWrite || retryBudget.isRetry, retryBudget)
            var request: APIRequest = request
            request.headers += selected.headers
            let isImpatient: Bool = !request.isWrite && selected.reservesFailoverTime
            do throws(StoreError) {
                return try await exchange(
                    request, with: SeedServer(index: 0, address: selected.address),
                    within: isImpatient ? timeout / 3 : retryBudget.remaining)
            } catch {
                recordServerFailure(error, at: selected.address)
                throw error
            }
        }
    }

    /// Sends the request, and retries as long as the failed attempts cannot have had an effect.
    /// - Parameters:
    ///   - fromBatchResult: converts the batch result to the call's result, if the request's `batchOperation` was sent
    ///     in a batch with other calls.
    ///   - decodeReply: converts the HTTP response to the call's result, or throws the response's error.
    func call<Result>(
        _ request: Request, fromBatchResult: (BatchResult) -> Result? = { _ in nil },
        _ decodeReply: (Reply) throws(StoreError) -> Result
    ) async throws(StoreError) -> Result {
        var retryBudget = RetryBudget(within: timeout)
        return try await call(request, &retryBudget, fromBatchResult: fromBatchResult, decodeReply)
    }

    func call<Result>(
        _ request: Request, _ retryBudget: inout RetryBudget, fromBatchResult: (BatchResult) -> Result? = { _ in nil },
        _ decodeReply: (Reply) throws(StoreError) -> Result
    ) async throws(StoreError) -> Result {
        guard !usesOnlySeeds else { return try await callSeeds(request, decodeReply) }
        return try await retryBudget.run(isWrite: request.isWrite) { retryBudget throws(StoreError) in
            let server = try await selectServer(
                request.key, requiresRecentResponse: request.isWrite || retryBudget.isRetry, retryBudget)
            switch try await trySendInBatch(request, server, retryBudget) {
            case .sendIndividually(let handle):
                defer { if let handle { combiner.release(handle) } }
                return try await sendAttempt(request, server, retryBudget, decodeReply)
            case .result(let result, let leader):
                return try handleBatchResult(result, to: request, from: server.address, leader: leader, fromBatchResult)
            case .failure(let error):
                recordServerFailure(error, at: server.address)
                throw error
            }
        }
    }

    /// The server for one attempt.
    struct SelectedServer: Sendable {
        var address: ServerAddress
        var headers: [(String, String)]
        /// Whether the attempt must leave time for another server.
        var reservesFailoverTime: Bool
    }

    /// Selects a server, and waits until one is usable. Any health probes that this method starts keep running after
    /// the client's call has ended, so a slow address delays only the first request.
    /// - Parameter key: the key by which the request is routed, or `nil` if there is none.
    func selectServer(_ key: Key?, requiresRecentResponse: Bool, _ retryBudget: RetryBudget) async throws(StoreError)
        -> SelectedServer
    {
        let search = ServerSelector.Search(
            key: key, requiresRecentResponse: requiresRecentResponse, startedAt: .now,
            probeWaitTimeout: retryBudget.preferredServerHeadStart,
            isRetry: retryBudget.isRetry)
        while !Task.isCancelled {
            let finishedProbeCount = routing.probeWaiters.finishedCount
            let (decision, probes) = routing.update { $0.nextStep(search, .now) }
            for probe in probes { Task { await probe.run(for: self) } }
            switch decision {
            case .use(let address):
                return routing.read {
                    SelectedServer(
                        address: address,
                        headers: Transport.headers(clusterID: $0.topology.requiredClusterID(at: address)),
                        reservesFailoverTime: $0.topology.allAddresses.count > 1 && !retryBudget.isRetry)
                }
            case .fail(let error): throw error
            case .wait:
                guard retryBudget.hasTime(after: .zero) else { throw routing.read { $0.noUsableServerError } }
                await routing.probeWaiters.wait(after: finishedProbeCount, timeout: search.probeWaitTimeout / 4)
            }
        }
        throw StoreError(.unavailable, "the call was cancelled before its request was sent")
    }

    private func trySendInBatch(_ request: Request, _ server: SelectedServer, _ retryBudget: RetryBudget)
        async throws(StoreError)
        -> CombinedCall.Delivery
    {
        guard let operation = request.batchOperation, retryBudget.mayShareRequest else { return .sendIndividually(nil) }
        let destination = CallCombiner.Destination(address: server.address, isWrite: request.isWrite)
        return try await combiner.submit(
            to: destination, headers: server.headers, supportCheckTimeout: retryBudget.remaining / 3
        ) {
            () throws(StoreError) in
            let attemptDeadline: ContinuousClock.Instant =
                .now
                + retryBudget.attemptTimeout(
                    isWrite: request.isWrite, reservesFailoverTime: server.reservesFailoverTime)
            return try CombinedCall(
                operation, deadlines: (attemptDeadline, request.isWrite ? retryBudget.deadline : attemptDeadline))
        }
    }

    /// Handles the result of a call that was sent in a batch as if it were the response to a separate request: updates
    /// the routing state, and returns the value or throws the error.
    private func handleBatchResult<Result>(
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
        recordServerFailure(error, at: address)
        throw error
    }

    /// Sends the request once.
    func sendAttempt<Result>(
        _ request: Request, _ server: SelectedServer, _ retryBudget: RetryBudget,
        _ decodeReply: (Reply) throws(StoreError) -> Result
    ) async throws(StoreError) -> Result {
        let attemptTimeout = retryBudget.attemptTimeout(
            isWrite: request.isWrite, reservesFailoverTime: server.reservesFailoverTime)
        do throws(StoreError) {
            let response: ServerResponse
            do throws(TransportFailure) {
                // For a write, the server gets the attempt's timeout, but the client waits for all the remaining time,
                // because only the server knows whether the write was applied.
                response = try await transport.send(
                    request.method, request.pathAndQuery(timeout: attemptTimeout), to: server.address,
                    headers: request.headers + server.headers, body: request.body,
                    within: request.isWrite ? retryBudget.remaining + request.extraResponseTime : attemptTimeout)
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
                // Pass a "not found" response to `decodeReply`, because only the caller knows whether an absent key is
                // an error.
                guard failure.code == Reply.notFoundCode else { throw failure }
            }
            return try decodeReply(reply)
        } catch {
            recordServerFailure(error, at: server.address)
            throw error
        }
    }

    /// Marks the address as failed in the routing state, unless every other server would return the same error.
    func recordServerFailure(_ error: StoreError, at address: ServerAddress) {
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
            self.init(.outcomeUnknown, message, code: transportFailure.isCancelled ? StoreError.cancelledCode : "")
        } else if transportFailure.isTransient || transportFailure.isCancelled {
            self.init(
                isWrite ? .notApplied : .unavailable, message,
                code: transportFailure.isCancelled ? StoreError.cancelledCode : "")
        } else {
            self.init(transportFailure.isUnsent ? .invalid : .notThisStore, message)
        }
    }
}
