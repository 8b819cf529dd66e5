internal import KVDocuments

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
                try await learn(attempts, isWrite: request.isWrite)
                guard let address = directory.read({ $0.choose(request.key, .now) }) else {
                    throw StoreError(request.isWrite ? .notApplied : .unavailable, "no endpoint is available")
                }
                return try read(try await exchange(request, address, attempts))
            } catch {
                guard error.isPassing else { throw error }
                if await attempts.pause() { continue }
                throw Task.isCancelled ? StoreError(error.kind, error.message, code: StoreError.cancelled) : error
            }
        }
    }

    /// Sends the request once.
    private func exchange(
        _ request: Request, _ address: ServerAddress, _ attempts: Attempts
    ) async throws(StoreError) -> Reply {
        // When a node hangs, another one can still answer a read in time.
        let limit = request.isWrite ? attempts.left : min(attempts.left, max(.seconds(1), timeout / 3))
        let answer: ServerAnswer
        do throws(Silence) {
            answer = try await transport.send(
                request.method, request.target(within: limit), to: address, headers: request.headers,
                body: request.body, within: limit)
        } catch {
            if !error.isCancelled { directory.update { $0.failed(address, .now) } }
            throw StoreError(error, from: address, isWrite: request.isWrite)
        }
        let leader = answer.header("kv-leader")
        directory.update {
            $0.worked(address)
            if let key = request.key, !leader.isEmpty { $0.heard(key, ledBy: leader) }
        }
        let reply = Reply(answer: answer, address: address, isWrite: request.isWrite)
        guard answer.status >= 400 else { return reply }
        let failure = reply.failure()
        // Only the call can interpret a missing value.
        guard failure.code == Reply.absent else { throw failure }
        return reply
    }

    // MARK: The map

    /// Fetches the cluster's map, or a newer one, when that is due.
    /// - Throws: `StoreError` when no server is known, and none of the given addresses belongs to this store.
    func learn(_ attempts: Attempts, isWrite: Bool) async throws(StoreError) {
        let sources = directory.update { $0.sources(.now) }
        guard !sources.isEmpty else { return }
        var errors: [StoreError] = []
        for address in sources {
            do throws(StoreError) {
                if try await look(address, attempts) { break }
            } catch {
                errors.append(error)
            }
        }
        guard !directory.read({ $0.isKnown }), let first = errors.first else { return }
        // An unreachable server may return, but a foreign one stays foreign.
        var error = errors.first(where: \.isPassing) ?? first
        if isWrite, error.kind == .unavailable { error.kind = .notApplied }
        throw error
    }

    /// Finds out which server has this address.
    /// - Returns: whether it was the controller, which has the map.
    private func look(_ address: ServerAddress, _ attempts: Attempts) async throws(StoreError) -> Bool {
        let request = Request(.get, "/map", isTimed: false)
        let limit = min(attempts.left, max(.seconds(1), timeout / 3))
        let answer: ServerAnswer
        do throws(Silence) {
            answer = try await transport.send(.get, request.target(within: limit), to: address, within: limit)
        } catch {
            if !error.isCancelled { directory.update { $0.failed(address, .now) } }
            throw StoreError(error, from: address, isWrite: false)
        }
        directory.update { $0.worked(address) }
        let reply = Reply(answer: answer, address: address, isWrite: false)
        if answer.status >= 400 {
            let error = reply.failure()
            guard error.code == "unknown_path", answer.isOfNode else { throw error }
            directory.update { $0.take(node: answer.header("kv-served-by"), at: address) }
            return false
        }
        let map = try reply.document(MapDocument.self)
        guard directory.update({ $0.take(map, from: address, access: transport.access) }) else {
            throw reply.isForeign()
        }
        return true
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
