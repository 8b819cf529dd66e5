/// The calls of a client that uses only its seeds.
extension HTTPConnection {
    /// Tries each seed once, as long as the failed attempts cannot have had an effect. A server is not tried again,
    /// because it has already waited for a leader until the request's timeout.
    ///
    /// A write gets the whole timeout at each server, because cutting it short would make its outcome unknown. A read
    /// leaves a first server that is slow, which may have hung after its probe, and then starts over.
    func tryEachSeed<Result>(
        isWrite: Bool, _ attempt: (SeedServer, Duration) async throws(StoreError) -> Result
    ) async throws(StoreError) -> Result {
        var deadline: ContinuousClock.Instant = .now + timeout
        var isImpatient: Bool = !isWrite && seeds.addresses.count > 1 && seeds.policy.destination == .anyServer
        var (failed, errors): ([Int], [StoreError]) = ([], [])
        repeat {
            let server: SeedServer
            do { server = try await seeds.select(self, excluding: failed) } catch {
                // If only guessed seeds were left, `select` throws a cancellation although the task is not cancelled.
                if !error.isCancelled || Task.isCancelled { errors.append(error) }
                break
            }
            let start: ContinuousClock.Instant = .now
            let limit: Duration =
                isImpatient
                ? timeout / 4 : isWrite || failed.isEmpty ? timeout : max(.milliseconds(1), deadline - start)
            do { return try await attempt(server, limit) } catch {
                if error.isTransient { seeds.demote(server.index) }
                guard error.isRetryable else { throw error }
                if isImpatient, error.code.isEmpty, .now >= start + limit * 0.9 {
                    deadline = .now + timeout
                } else {
                    failed.append(server.index)
                    errors.append(error)
                }
                isImpatient = false
            }
        } while failed.count < seeds.addresses.count && .now < deadline
        throw StoreError(combining: errors, isWrite: isWrite)
    }

    /// Sends a request once, and throws a response that is not a success.
    func exchange(_ request: APIRequest, with server: SeedServer, within limit: Duration) async throws(StoreError)
        -> ServerResponse
    {
        var response: ServerResponse
        do {
            response = try await transport.send(
                request.method, request.target, to: server.address,
                headers: request.headers + Transport.headers(clusterID: server.clusterID), body: request.body,
                within: limit)
        } catch {
            throw await failure(.noResponse(error), at: server, isWrite: request.isWrite)
        }
        guard request.accepts(response) else {
            throw await failure(.response(response), at: server, isWrite: request.isWrite)
        }
        response.sender = server.address.url
        return response
    }

    /// Like `call`, at the seeds.
    func callSeeds<Result>(_ request: Request, _ decodeReply: (Reply) throws(StoreError) -> Result)
        async throws(StoreError) -> Result
    {
        var query: [(String, String?)] = request.query + [("node", seeds.policy.destination.node)]
        if request.sendsTimeout {
            let usual: Int = RetryBudget.serverTimeoutMilliseconds(within: timeout)
            let chosen: Int? = seeds.policy.serverTimeout.flatMap { $0 < timeout ? Int($0 / .milliseconds(1)) : nil }
            query.append(("timeout", String(chosen ?? usual)))
        }
        var raw = APIRequest(request.method, request.path, query, headers: request.headers, body: request.body)
        raw.acceptsAnyStatus = true
        return try await tryEachSeed(isWrite: request.isWrite) { server, limit throws(StoreError) in
            let response: ServerResponse = try await exchange(raw, with: server, within: limit)
            let reply = Reply(response: response, address: server.address, isWrite: request.isWrite)
            guard response.status < 400 || reply.failure().code == Reply.notFoundCode else {
                throw await failure(.response(response), at: server, isWrite: request.isWrite)
            }
            return try decodeReply(reply)
        }
    }

    func events(_ target: String, after id: String?, heartbeatSeconds: Int?) async throws(StoreError) -> EventStream {
        // If a seed is already selected, the previous stream broke, so try the other seeds first.
        seeds.demote()
        return try await tryEachSeed(isWrite: false) { server, limit throws(StoreError) in
            let reason: FailedAttempt.Reason
            do throws(TransportFailure) {
                switch try await transport.events(
                    target, from: server.address, headers: Transport.headers(clusterID: server.clusterID), after: id,
                    heartbeatSeconds: heartbeatSeconds, within: limit)
                {
                case .events(let events): return events
                case .response(let response): reason = .response(response)
                }
            } catch {
                reason = .noResponse(error)
            }
            throw await failure(reason, at: server, isWrite: false)
        }
    }

    private func failure(_ reason: FailedAttempt.Reason, at server: SeedServer, isWrite: Bool) async -> StoreError {
        await FailedAttempt(server.address, reason, isWrite: isWrite).error(seeds.policy)
    }
}
