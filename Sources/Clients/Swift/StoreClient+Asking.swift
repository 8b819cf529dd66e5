internal import KVProtocols

/// The common part of all calls: the choice of servers, retries, and the error when there is no answer.
extension StoreClient {
    /// Repeats the request until there is an answer, as long as it can't have had an effect.
    /// - Parameter read: converts an answer to the result, or throws its error.
    func call<Result>(
        _ request: Request, _ read: (Reply) throws(StoreError) -> Result
    ) async throws(StoreError) -> Result {
        var attempts = Attempts(within: timeout)
        return try await call(request, &attempts, read)
    }

    func call<Result>(
        _ request: Request, _ attempts: inout Attempts, _ read: (Reply) throws(StoreError) -> Result
    ) async throws(StoreError) -> Result {
        while true {
            do throws(StoreError) {
                let server = try await select(request.key, isCautious: request.isWrite || attempts.isRetry, attempts)
                return try await exchange(request, server, attempts, read)
            } catch {
                guard error.isPassing else { throw error }
                if await attempts.pause() { continue }
                throw StoreError(
                    request.isWrite ? .notApplied : error.kind, error.message,
                    code: Task.isCancelled ? StoreError.cancelled : error.code)
            }
        }
    }

    /// The server for one attempt.
    struct Selection: Sendable {
        var address: ServerAddress
        var headers: [(String, String)]
        /// Whether the attempt must leave time for another server.
        var leavesTime: Bool
    }

    /// Waits until a server is usable. Probes outlive the call, so a slow address delays only the first request.
    func select(_ key: Key?, isCautious: Bool, _ attempts: Attempts) async throws(StoreError) -> Selection {
        let search = ServerSelector.Search(
            key: key, isCautious: isCautious, began: .now, headStart: attempts.headStart, isRetry: attempts.isRetry)
        while !Task.isCancelled {
            let seen = directory.waiters.finished
            let (decision, probes) = directory.update { $0.step(search, .now) }
            for probe in probes { Task { await probe.run(for: self) } }
            switch decision {
            case .use(let address):
                return directory.read {
                    Selection(
                        address: address, headers: Transport.headers(clusterID: $0.topology.requiredID(at: address)),
                        leavesTime: $0.topology.all.count > 1 && !attempts.isRetry)
                }
            case .fail(let error): throw error
            case .wait:
                guard attempts.hasTime(after: .zero) else { throw directory.read { $0.failure } }
                await directory.waiters.wait(after: seen, limit: search.headStart / 4)
            }
        }
        throw StoreError(.unavailable, "the call was cancelled before its request was sent")
    }

    /// Sends the request once.
    private func exchange<Result>(
        _ request: Request, _ server: Selection, _ attempts: Attempts, _ read: (Reply) throws(StoreError) -> Result
    ) async throws(StoreError) -> Result {
        let limit = attempts.share(isWrite: request.isWrite, leavesTime: server.leavesTime)
        do throws(StoreError) {
            let answer: ServerAnswer
            do throws(Silence) {
                // Only the server may end a write early, because only it knows whether the write was applied.
                answer = try await transport.send(
                    request.method, request.target(within: limit), to: server.address,
                    headers: request.headers + server.headers, body: request.body,
                    within: request.isWrite ? attempts.left : limit)
            } catch {
                throw StoreError(error, from: server.address, isWrite: request.isWrite)
            }
            let leader = answer.header("kv-leader")
            directory.update {
                if answer.status < 500, answer.isOfNode { $0.worked(server.address, .now) }
                if let key = request.key, !leader.isEmpty { $0.heard(key, ledBy: leader) }
            }
            let reply = Reply(answer: answer, address: server.address, isWrite: request.isWrite)
            if answer.status >= 400 {
                let failure = reply.failure()
                // Only the call can interpret a missing value.
                guard failure.code == Reply.absent else { throw failure }
            }
            return try read(reply)
        } catch {
            report(error, at: server.address)
            throw error
        }
    }

    /// Avoids the address if another server might not have this error.
    func report(_ error: StoreError, at address: ServerAddress) {
        guard ![.conflict, .invalid, .refused].contains(error.kind), !error.isCancelled, error.code != Reply.cutOff
        else { return }
        directory.update { $0.failed(address, error, .now) }
    }
}

extension StoreError {
    /// The error of a call whose request had no answer.
    init(_ silence: Silence, from address: ServerAddress, isWrite: Bool) {
        let message = "no response from \(address): \(silence.reason)"
        if silence.isUntrusted {
            self.init(.notThisStore, message + "; pass the path of the cluster's ca.crt as the authority")
        } else if isWrite, !silence.isUnsent {
            self.init(.outcomeUnknown, message, code: silence.isCancelled ? StoreError.cancelled : "")
        } else if silence.isTransient || silence.isCancelled {
            self.init(
                isWrite ? .notApplied : .unavailable, message, code: silence.isCancelled ? StoreError.cancelled : "")
        } else {
            self.init(silence.isUnsent ? .invalid : .notThisStore, message)
        }
    }
}
