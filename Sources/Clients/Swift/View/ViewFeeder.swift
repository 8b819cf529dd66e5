/// Keeps a live view up to date. It runs the view's watch, and lists the keys after each *reset*, the event with which
/// the watch reports that changes may have been missed. The watch continues during a listing, so that a long listing
/// does not make it fall behind and reset again.
struct ViewFeeder: Sendable {
    let connection: any StoreConnection
    let prefix: String
    let state: Monitor<ViewState>

    /// Runs the watch and the listings until the view has ended.
    func run() async {
        await run(until: { $0.isEnded }) {
            async let listings: Void = listAfterResets()
            await runWatch()
            await listings
        }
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
            var stream = try await connection.watch(
                WatchTarget(keyOrPrefix: prefix, isExactKey: false, includesValues: true, reportsLag: true),
                after: position,
                RetryBudget(within: connection.timeout))
            while !Task.isCancelled, var item = try await stream.next() {
                // Decode the change before taking the lock, because decoding a large value would block readers.
                if case .change(let kind, let decode) = item { item = .change(kind) { [change = decode()] in change } }
                state.update { $0.apply(item) }
            }
        } catch {
            if !Task.isCancelled { state.update { $0.handleFailure(error) } }
        }
    }

    private func listAfterResets() async {
        while !Task.isCancelled {
            await state.wait { $0.needsListing($0.resetCount) }
            await listKeys(afterReset: state.read(\.resetCount))
        }
    }

    private func listKeys(afterReset resetNumber: Int) async {
        let request = ListingRequest(
            selection: KeySelection(prefix: prefix), delimiter: nil, includesValues: true, limit: .max)
        var retryBudget = RetryBudget(within: connection.timeout)
        var cursor = ""
        while !Task.isCancelled, state.read({ $0.needsListing(resetNumber) }) {
            do throws(StoreError) {
                let page = try await connection.page(of: request, after: cursor)
                state.update { $0.apply(page: page.entries, isLast: page.cursor == nil, afterReset: resetNumber) }
                cursor = page.cursor ?? ""
            } catch {
                state.update { $0.handleFailure(error) }
                _ = await retryBudget.backoffIgnoringDeadline()
            }
        }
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
