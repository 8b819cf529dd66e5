/// Keeps a live view up to date. It runs the view's watch, and lists the keys after each *reset*, the event with which
/// the watch reports that changes may have been missed. The watch continues during a listing, so that a long listing
/// does not make it fall behind and reset again.
struct ViewFeeder: Sendable {
    let connection: any StoreConnection
    let target: WatchTarget
    let state: Monitor<ViewState>
    let log: ClientLog

    /// Runs the watch and the listings until the view has ended.
    func run() async {
        await run(until: { $0.isEnded }) {
            async let listings: Void = listAfterResets()
            async let reports: Void = logOutages()
            await runWatch()
            _ = await (listings, reports)
        }
        if let error = state.read({ $0.isLoaded ? $0.finalError : nil }) { log.warn("\(name) has ended: \(error)") }
    }

    private var name: String { "the view of \"\(target.keyOrPrefix)\"" }

    /// Logs when the view has not been current for two seconds, when the kind of the cause changes, and when it has
    /// recovered.
    private func logOutages() async {
        await state.wait { $0.isLoaded }
        while !Task.isCancelled, !state.read(\.isEnded) {
            await state.wait { !$0.isCurrent }
            await state.wait(until: .now + .seconds(2)) { $0.isCurrent }
            var loggedCauses: Set<String?> = []
            while !Task.isCancelled, state.read({ !$0.isCurrent && !$0.isEnded }) {
                let error: StoreError? = state.read(\.lastError)
                log.warn("\(name) is not current, and keeps trying: \(error?.message ?? "it has not caught up")")
                loggedCauses.formUnion([nil, error.map(Self.cause)])
                await state.wait { [loggedCauses] in
                    $0.isCurrent || !loggedCauses.contains($0.lastError.map(Self.cause))
                }
            }
            if !loggedCauses.isEmpty, state.read(\.isCurrent) { log.warn("\(name) is current again") }
        }
    }

    /// Errors with the same cause are logged once. A new cluster follows an outage, but needs a different remedy.
    private static func cause(of error: StoreError) -> String {
        error.code == ViewState.newClusterCode ? error.code : "\(error.kind)"
    }

    private func runWatch() async {
        var retryBudget = RetryBudget(within: connection.timeout)
        while !Task.isCancelled {
            let position = state.update { $0.beginStream() }
            await run(until: { $0.needsNewStream }) { await readStream(after: position) }
            let (hasProgressed, isPlannedReconnect) = state.read {
                ($0.isCurrent || $0.position != position, $0.phase == .listed)
            }
            state.update { $0.endStream() }
            if hasProgressed { retryBudget.restartTimeout() }
            if !isPlannedReconnect { _ = await retryBudget.backoffIgnoringDeadline() }
        }
    }

    private func readStream(after position: String?) async {
        do throws(StoreError) {
            var stream = try await connection.watch(target, after: position, RetryBudget(within: connection.timeout))
            state.update { $0.heardAt = .now }
            while !Task.isCancelled, var item = try await stream.next() {
                // Decode the change before taking the lock, because decoding a large value would block readers.
                if case .change(let kind, _, let decode) = item {
                    guard let change = decode() else { throw .invalidChangeEvent }
                    item = .change(kind) { change }
                }
                state.update { $0.receive(item, .now) }
            }
        } catch {
            if !Task.isCancelled { state.update { $0.handleFailure(error, .now) } }
        }
    }

    private func listAfterResets() async {
        while !Task.isCancelled {
            await state.wait { $0.needsListing($0.resetCount) }
            await listKeys(afterReset: state.read(\.resetCount))
        }
    }

    private func listKeys(afterReset resetNumber: Int) async {
        var retryBudget = RetryBudget(within: connection.timeout)
        var cursor = ""
        while !Task.isCancelled, state.read({ $0.needsListing(resetNumber) }) {
            do throws(StoreError) {
                let page = try await fetchPage(after: cursor)
                state.update { $0.apply(page: page.entries, isLast: page.cursor == nil, afterReset: resetNumber) }
                cursor = page.cursor ?? ""
            } catch {
                if !Task.isCancelled { state.update { $0.handleFailure(error, .now) } }
                _ = await retryBudget.backoffIgnoringDeadline()
            }
        }
    }

    private func fetchPage(after cursor: String) async throws(StoreError) -> (entries: [Entry], cursor: String?) {
        if target.isExactKey { return (try await connection.get(target.keyOrPrefix).map { [$0] } ?? [], nil) }
        let request = ListingRequest(
            selection: KeySelection(prefix: target.keyOrPrefix), delimiter: nil, includesValues: true, limit: .max)
        let page = try await connection.page(of: request, after: cursor)
        return (page.entries, page.cursor)
    }

    /// Runs `work`, and cancels it once the view's state meets `condition`.
    private func run(
        until condition: @escaping Monitor<ViewState>.Condition, _ work: @escaping @Sendable () async -> Void
    ) async {
        await withTaskGroup(of: Void.self) { group in
            group.addTask { await work() }
            group.addTask { await state.wait(for: condition) }
            await group.next()
            group.cancelAll()
        }
    }
}
