/// Hedges requests: tries candidates in order and returns the first success. The next attempt starts when the previous
/// one fails or is slow, and slow attempts keep running. Attempts can therefore overlap, so they must not write.
enum Race {
    private enum Event<Value: Sendable>: Sendable {
        case succeeded(Int, Value)
        /// The attempt for the candidate at this index failed.
        case failed(Int, CommandFailure)
        /// The head start of the attempt for the candidate at this index has elapsed.
        case slow(Int)
        case fallbackIsDue
    }

    /// How long the other attempts may still take once there is a fallback.
    private static let fallbackDelay = Duration.seconds(2)

    /// Returns the value of the first attempt that succeeds.
    /// - Parameters:
    ///   - headStart: how long an attempt runs before the next attempt starts.
    ///   - isFallback: whether a value wins only if no better one arrives soon. Among fallbacks, the order decides.
    /// - Throws: the combined failures if every attempt fails.
    static func first<Candidate: Sendable, Value: Sendable>(
        of candidates: [Candidate], headStart: Duration, isFallback: (Value) -> Bool = { _ in false },
        _ attempt: @escaping @Sendable (Candidate) async -> Result<Value, CommandFailure>
    ) async throws(CommandFailure) -> Value {
        if candidates.count == 1 {
            switch await attempt(candidates[0]) {
            case .success(let value): return value
            case .failure(let failure): throw CommandFailure(combining: [failure])
            }
        }
        return try await withTaskGroup(of: Event<Value>.self, returning: Result<Value, CommandFailure>.self) { group in
            defer { group.cancelAll() }
            var failures: [Int: CommandFailure] = [:]
            var fallbacks: [Int: Value] = [:]
            var startedCount = 0
            var startsNext = true
            race: while failures.count + fallbacks.count < candidates.count {
                if startsNext, startedCount < candidates.count {
                    let index = startedCount
                    startedCount += 1
                    group.addTask {
                        switch await attempt(candidates[index]) {
                        case .success(let value): .succeeded(index, value)
                        case .failure(let failure): .failed(index, failure)
                        }
                    }
                    group.addTask {
                        await sleepUnlessCancelled(headStart)
                        return .slow(index)
                    }
                }
                guard let event = await group.next() else { break }
                switch event {
                case .succeeded(let index, let value):
                    guard isFallback(value) else { return .success(value) }
                    (fallbacks[index], startsNext) = (value, true)
                    group.addTask {
                        await sleepUnlessCancelled(fallbackDelay)
                        return .fallbackIsDue
                    }
                case .fallbackIsDue: break race
                case .failed(let index, let failure): (failures[index], startsNext) = (failure, true)
                case .slow(let index): startsNext = index == startedCount - 1
                }
            }
            if let first = fallbacks.min(by: { $0.key < $1.key }) { return .success(first.value) }
            return .failure(CommandFailure(combining: candidates.indices.compactMap { failures[$0] }))
        }.get()
    }

    /// Sleeps, and returns early when another attempt has won the race.
    static func sleepUnlessCancelled(_ duration: Duration) async {
        do { try await Task.sleep(for: duration) } catch { return }
    }
}
