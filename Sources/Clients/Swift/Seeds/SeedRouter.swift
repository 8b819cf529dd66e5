internal import KVSystem
internal import Synchronization

/// Selects one of a client's seeds, and keeps it until it fails. Seeds are probed before use, so that a hung server
/// does not receive a write.
final class SeedRouter: Sendable {
    private struct State {
        var selection: SeedServer?
        /// Indices into `addresses`, with the most recently failed seed last.
        var order: [Int]
    }

    private typealias ProbeResults = [Int: Result<SeedServer, StoreError>]

    /// At least one, in order of preference.
    let addresses: [ServerAddress]
    let policy: SeedPolicy
    private let state: Mutex<State>

    init(_ addresses: [ServerAddress], _ policy: SeedPolicy) {
        self.addresses = addresses
        self.policy = policy
        state = Mutex(State(order: Array(addresses.indices)))
    }

    /// The seeds that are not guesses.
    var givenAddresses: [ServerAddress] { addresses.indices.filter { !isGuess($0) }.map { addresses[$0] } }

    func isGuess(_ index: Int) -> Bool { index > 0 && policy.acceptsGuess != nil }

    func clearSelection() { state.locked { $0.selection = nil } }

    /// Moves a seed to the end of the order. With `nil`, that is the selected seed.
    func demote(_ index: Int? = nil) {
        state.locked { state in
            guard let index = index ?? state.selection?.index else { return }
            state.order = state.order.filter { $0 != index } + [index]
            if state.selection?.index == index { state.selection = nil }
        }
    }

    /// Returns the selected server. If there is none, selects among the seeds whose indices are not in `failed`.
    func select(_ connection: HTTPConnection, excluding failed: [Int]) async throws(StoreError) -> SeedServer {
        let current: State = state.locked { $0 }
        if let selection = current.selection, !failed.contains(selection.index) { return selection }
        let candidates: [Int] = current.order.filter { !failed.contains($0) }
        let probe = SeedProbe(seeds: self, transport: connection.transport, timeout: connection.timeout)
        let results: ProbeResults =
            candidates.count == 1
            ? [candidates[0]: await probe.run(candidates[0])] : await probeInOrder(candidates, probe)
        var (servers, errors): ([SeedServer], [StoreError]) = ([], [])
        for index in candidates {
            switch results[index] {
            case .success(let server): servers.append(server)
            case .failure(let error) where !isGuess(index): errors.append(error)
            default: break
            }
        }
        guard let server = servers.first(where: { !$0.isLastResort }) ?? servers.first else {
            throw StoreError(combining: errors, isWrite: false)
        }
        state.locked { $0.selection = server }
        return server
    }

    /// Probes until a server is ready. The next probe starts when the previous one has failed or had its head start.
    private func probeInOrder(_ candidates: [Int], _ probe: SeedProbe) async -> ProbeResults {
        @Sendable func servers(_ results: ProbeResults) -> [SeedServer] {
            results.values.compactMap { if case .success(let server) = $0 { server } else { nil } }
        }
        @Sendable func isDecided(_ results: ProbeResults) -> Bool {
            results.count == candidates.count || servers(results).contains { !$0.isLastResort }
        }
        let results = Monitor<ProbeResults>([:])
        let headStart: Duration = min(.milliseconds(250), probe.timeout / (8 * addresses.count))
        let lastResortDelay: Duration = .seconds(policy.destination == .controller ? 2 : 1)
        return await withTaskGroup(of: Void.self) { group in
            defer { group.cancelAll() }
            for index in candidates where !results.read(isDecided) {
                group.addTask {
                    let result = await probe.run(index)
                    results.update { $0[index] = result }
                }
                await results.wait(until: .now + headStart) { $0[index] != nil || isDecided($0) }
            }
            await results.wait { isDecided($0) || !servers($0).isEmpty }
            await results.wait(until: .now + lastResortDelay, for: isDecided)
            return results.read { $0 }
        }
    }

    /// The selected server's address, followed by those of the other seeds. A seed that `SeedProbe` would have to check
    /// before its first use is included only if it passes.
    func trustedAddresses(_ connection: HTTPConnection) async throws(StoreError) -> [ServerAddress] {
        let selected: SeedServer = try await select(connection, excluding: [])
        let probe = SeedProbe(seeds: self, transport: connection.transport, timeout: .seconds(1))
        return await withTaskGroup(of: ServerAddress?.self) { group in
            for (index, address) in addresses.enumerated() where index != selected.index {
                let needsProbe = policy.acceptsGuess != nil || address.hasPath || policy.destination != .anyServer
                group.addTask {
                    guard needsProbe else { return address }
                    if case .success(let server) = await probe.run(index) { return server.address }
                    return nil
                }
            }
            var trusted: [ServerAddress] = [selected.address]
            for await case let address? in group { trusted.append(address) }
            return trusted
        }
    }
}
