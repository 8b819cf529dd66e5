import KVProtocols

/// Chooses the power cuts to simulate at the moments (positions between events) of a trace: first the likely outcomes,
/// then a random sample of the other outcomes, up to a limit.
struct CrashPlan {
    private let model: CrashModel
    private let maximumStateCount: Int
    /// The maximum number of unsynced events per moment that get crash states of their own: one that loses only this
    /// event, one that loses all the others, and, for a write, one for each way to tear it.
    private let maximumEventsPerMoment: Int
    /// The number of random subsets of the unsynced events that are lost at each moment.
    private let randomSubsetCount: Int
    private let moments: [Int]
    /// If the trace covers a worker process that was killed and a second worker that reopened its files, the index of
    /// the first event after the kill; otherwise 0. Directory entry changes before this event may be lost out of order.
    private let killEvent: Int
    private var random: SplitMix64
    /// The signatures (hashes) of the states added so far. States with the same disk image and the same required
    /// content have the same signature, and are checked only once.
    private var seenSignatures: Set<UInt64> = []
    private var likelyStates: [CrashState] = []
    private var unlikelyStates: [CrashState] = []

    /// Creates a plan for the trace of `model`.
    /// - Parameter restartMoments: limits the power cuts to these moments, in which a second worker ran on the files of
    ///   a killed worker. By default, all moments are used.
    init(
        _ model: CrashModel, seed: UInt64, maximumStateCount: Int, isLong: Bool, restartMoments: ClosedRange<Int>? = nil
    ) {
        self.model = model
        self.maximumStateCount = maximumStateCount
        // After a kill, visit later moments first. Of the moments that leave the same disk image, the latest requires
        // the most content to survive.
        moments = restartMoments.map { $0.reversed() } ?? Array(model.moments)
        killEvent = restartMoments?.lowerBound ?? 0
        maximumEventsPerMoment = isLong ? 40 : 10
        randomSubsetCount = isLong ? 8 : 2
        random = SplitMix64(seed: seed)
    }

    /// Returns the states to check, likely states first.
    mutating func states() -> [CrashState] {
        for moment in moments {
            for entryChangeCount in sampleCounts(model.possibleEntryChangeCounts(at: moment)) {
                addStates(moment, entryChangeCount)
            }
        }
        let isAtLastMoment = { (state: CrashState) in killEvent > 0 && state.moment == moments[0] }
        let lastMomentStates = likelyStates.filter(isAtLastMoment)
        likelyStates.removeAll(where: isAtLastMoment)
        let likelySample = sample(likelyStates, max(maximumStateCount / 2, maximumStateCount - unlikelyStates.count))
        return lastMomentStates + likelySample + sample(unlikelyStates, maximumStateCount - likelySample.count)
    }

    private mutating func sample(_ states: [CrashState], _ count: Int) -> [CrashState] {
        guard states.count > count else { return states }
        var indexes = Array(states.indices)
        for position in 0..<count { indexes.swapAt(position, position + random.below(indexes.count - position)) }
        return indexes[..<count].sorted().map { states[$0] }
    }

    /// Samples the possible numbers of surviving directory entry changes. Returns all numbers in a short range, or else
    /// a few numbers at both ends and in between.
    private func sampleCounts(_ range: ClosedRange<Int>) -> [Int] {
        guard range.count > 6 else { return Array(range) }
        let steps = (0...3).map { range.lowerBound + $0 * (range.count - 1) / 4 }
        return Array(Set(steps + [range.lowerBound + 1, range.upperBound - 1, range.upperBound])).sorted()
    }

    // MARK: The states at one moment

    private mutating func addStates(_ moment: Int, _ entryChangeCount: Int) {
        let files = Set(model.survivingPaths(afterEntryChanges: entryChangeCount).files.map(\.file))
        var signature = hash(UInt64(entryChangeCount) << 32 | UInt64(model.acknowledgedBatchCount(at: moment)), 1)
        if let batchInProgress = model.batchInProgress(at: moment) { signature ^= hash(UInt64(batchInProgress), 2) }
        if let recovered = model.recoveredOperationCount(at: moment) { signature ^= hash(UInt64(recovered), 8) }
        var unsynced: [Int] = []
        for event in 0..<moment {
            guard let file = model.trace.events[event].file, files.contains(file) else { continue }
            signature ^= hash(UInt64(event), 3)
            if !model.isDurable(event, at: moment) { unsynced.append(event) }
        }
        let lossless = CrashState(moment: moment, entryChangeCount: entryChangeCount)
        addIfNew(lossless, signature, isLikely: true)
        for directoryChanges in model.unsyncedEntryChanges(entryChangeCount, at: moment)
        where directoryChanges.contains(where: { $0 < killEvent }) {
            var state = lossless
            state.lostEntryChanges = directoryChanges
            addIfNew(state, signature, isLikely: true)
        }
        guard !unsynced.isEmpty else { return }
        addIfNew(losing(unsynced, lossless), signature, isLikely: true)
        for event in sampleEvents(unsynced) {
            addIfNew(losing([event], lossless), signature, isLikely: false)
            addIfNew(losing(unsynced.filter { $0 != event }, lossless), signature, isLikely: false)
            guard case .write(_, let offset, let bytes) = model.trace.events[event] else { continue }
            let tears: [CrashState.Tear] =
                CrashState.tearOffset(offset, bytes.count) == nil ? [.hole] : [.beginning, .end, .hole]
            for tear in tears {
                addIfNew(tearing(event, tear, unsynced, lossless), signature, isLikely: false)
            }
        }
        for _ in 0..<randomSubsetCount {
            addIfNew(losing(unsynced.filter { _ in random.below(2) == 0 }, lossless), signature, isLikely: false)
        }
    }

    private func losing(_ events: [Int], _ state: CrashState) -> CrashState {
        var state = state
        state.lostEvents = Set(events)
        return state
    }

    /// Tears a write. A sector is written to the disk as a whole, so later writes to the lost sectors are lost, too.
    private func tearing(_ event: Int, _ tear: CrashState.Tear, _ unsynced: [Int], _ state: CrashState) -> CrashState {
        var state = state
        state.tornWrites = [event: tear]
        guard case .write(let file, let offset, let bytes) = model.trace.events[event] else { return state }
        let sectors = CrashState.lostSectors(byteCount: bytes.count, at: offset, tear)
        for later in unsynced where later > event {
            guard case .write(file, let start, let laterBytes) = model.trace.events[later], !laterBytes.isEmpty else {
                continue
            }
            if sectors.overlaps(start / 512..<(start + laterBytes.count - 1) / 512 + 1) {
                state.lostEvents.insert(later)
            }
        }
        return state
    }

    /// Returns all events, or a random sample if there are too many. The sample includes the newest event, which a
    /// backend is most likely to have left unsynced.
    private mutating func sampleEvents(_ events: [Int]) -> [Int] {
        guard events.count > maximumEventsPerMoment else { return events }
        var result = Set([events[events.count - 1]])
        while result.count < maximumEventsPerMoment { result.insert(events[random.below(events.count)]) }
        return result.sorted()
    }

    private mutating func addIfNew(_ state: CrashState, _ signature: UInt64, isLikely: Bool) {
        var signature = signature
        for event in state.lostEvents { signature ^= hash(UInt64(event), 3) }
        for event in state.lostEntryChanges { signature ^= hash(UInt64(event), 7) }
        for (event, tear) in state.tornWrites {
            let kind: UInt64 =
                switch tear {
                case .beginning: 4
                case .end: 5
                case .hole: 6
                }
            signature ^= hash(UInt64(event), kind)
        }
        guard seenSignatures.insert(signature).inserted else { return }
        if isLikely { likelyStates.append(state) } else { unlikelyStates.append(state) }
    }

    /// Hashes one component of a signature. `kind` is an arbitrary tag that distinguishes equal numbers with different
    /// meanings.
    private func hash(_ number: UInt64, _ kind: UInt64) -> UInt64 {
        var random = SplitMix64(seed: number &* 16 &+ kind)
        return random.next()
    }
}
