/// Determines which events of a trace (the recorded file system changes of a worker process) a power cut can undo.
///
/// Writes that a barrier (sync) covers survive. Any combination of the other changes to content, lengths and attributes
/// may be lost, and a write may be torn. Changes to directory entries keep their order, as on a journaling file system:
/// a prefix of them survives, and that prefix includes at least the changes whose directory was synced.
/// `CrashState.lostEntryChanges` describes the exception to this order.
struct CrashModel {
    let trace: DiskTrace
    /// The indexes of the events that change directory entries.
    let entryChangeEvents: [Int]
    /// For each event, the index of the barrier that made it durable, or `Int.max` if none did.
    private let barrierIndexByEvent: [Int]
    /// For each moment, the number of directory entry changes that are durable.
    private let durableEntryChangeCounts: [Int]
    /// For each moment: the number of acknowledged batches, the batch in progress, and the value of
    /// `recoveredOperationCount(at:)`.
    private let progress: [(acknowledged: Int, batchInProgress: Int?, recovered: Int?)]

    /// All moments of the trace. A moment is a point between events: moment n precedes event n, and the last moment
    /// follows all events.
    var moments: ClosedRange<Int> { 0...trace.events.count }

    init(_ trace: DiskTrace) {
        self.trace = trace
        var entryChangeEvents: [Int] = []
        var barrierIndexByEvent = [Int](repeating: .max, count: trace.events.count)
        var durableEntryChangeCounts = [0]
        var progress: [(acknowledged: Int, batchInProgress: Int?, recovered: Int?)] = [(0, nil, nil)]
        var unsyncedEvents: [Int] = []
        for (index, event) in trace.events.enumerated() {
            var durableCount = durableEntryChangeCounts[index]
            var (acknowledged, batchInProgress, recovered) = progress[index]
            switch event {
            case .sync(let barrier, let coveredEventCount):
                unsyncedEvents.removeAll { earlier in
                    guard earlier < coveredEventCount, barrier.covers(trace.events[earlier], at: earlier) else {
                        return false
                    }
                    barrierIndexByEvent[earlier] = index
                    return true
                }
                if let last = entryChangeEvents.lastIndex(where: { barrierIndexByEvent[$0] <= index }) {
                    durableCount = max(durableCount, last + 1)
                }
            case .mark(.applying(let batch)): batchInProgress = batch
            case .mark(.acknowledged(let batch)): (acknowledged, batchInProgress) = (batch + 1, nil)
            case .mark(.recovered(let operations)): (batchInProgress, recovered) = (nil, operations)
            case .mark: break
            default:
                unsyncedEvents.append(index)
                if event.file == nil { entryChangeEvents.append(index) }
            }
            durableEntryChangeCounts.append(durableCount)
            progress.append((acknowledged, batchInProgress, recovered))
        }
        self.entryChangeEvents = entryChangeEvents
        self.barrierIndexByEvent = barrierIndexByEvent
        self.durableEntryChangeCounts = durableEntryChangeCounts
        self.progress = progress
    }

    func acknowledgedBatchCount(at moment: Int) -> Int { progress[moment].acknowledged }
    func batchInProgress(at moment: Int) -> Int? { progress[moment].batchInProgress }
    /// In a trace in which a worker was killed and a second worker reopened its files: the number of workload
    /// operations that the second worker found applied. `nil` until that worker has reported the number.
    func recoveredOperationCount(at moment: Int) -> Int? { progress[moment].recovered }

    /// The possible numbers of surviving directory entry changes: at least the durable changes, and at most all changes
    /// so far.
    func possibleEntryChangeCounts(at moment: Int) -> ClosedRange<Int> {
        var low = 0
        var high = entryChangeEvents.count
        while low < high {
            let middle = (low + high) / 2
            if entryChangeEvents[middle] < moment { low = middle + 1 } else { high = middle }
        }
        return min(durableEntryChangeCounts[moment], low)...low
    }

    func isDurable(_ event: Int, at moment: Int) -> Bool { barrierIndexByEvent[event] < moment }

    /// The directory entry changes among the first `count` that a power cut can undo, grouped by directory.
    func unsyncedEntryChanges(_ count: Int, at moment: Int) -> [Set<Int>] {
        var directories: [DiskObjectID: Set<Int>] = [:]
        for index in entryChangeEvents[..<count] where !isDurable(index, at: moment) {
            // A rename belongs to its destination directory.
            if let directory = trace.events[index].directories.last {
                directories[directory, default: []].insert(index)
            }
        }
        return directories.sorted { $0.key < $1.key }.map(\.value)
    }

    /// Whether the barrier (sync) at `index` made at least one event durable that was not durable before.
    func isEffective(barrier index: Int) -> Bool { barrierIndexByEvent.contains(index) }

    /// The paths of the directories and files in the store's directory after the first `count` directory entry changes,
    /// in an order in which they can be created.
    /// - Parameter lostEntryChanges: the changes among the first `count` that are lost.
    func survivingPaths(
        afterEntryChanges count: Int, without lostEntryChanges: Set<Int> = []
    ) -> (directories: [String], files: [(path: String, file: DiskObjectID)]) {
        var entries: [DiskObjectID: [String: DiskObjectID]] = [0: [:]]
        // The entries as the process saw them, including those that never reached the disk.
        var visibleEntries = entries
        for index in entryChangeEvents[..<count] {
            let survives = !lostEntryChanges.contains(index)
            switch trace.events[index] {
            case .create(let directory, let name, let object, let isDirectory):
                if isDirectory { (entries[object], visibleEntries[object]) = ([:], [:]) }
                visibleEntries[directory]?[name] = object
                if survives { entries[directory]?[name] = object }
            case .link(let directory, let name, let object):
                visibleEntries[directory]?[name] = object
                if survives { entries[directory]?[name] = object }
            case .rename(let from, let name, let to, let newName):
                let object = visibleEntries[from]?.removeValue(forKey: name)
                visibleEntries[to]?[newName] = object
                guard survives else { continue }
                entries[from]?[name] = nil
                entries[to]?[newName] = object
            case .exchange(let one, let name, let other, let otherName):
                let (first, second) = (visibleEntries[one]?[name], visibleEntries[other]?[otherName])
                visibleEntries[one]?[name] = second
                visibleEntries[other]?[otherName] = first
                guard survives else { continue }
                entries[one]?[name] = second
                entries[other]?[otherName] = first
            case .remove(let directory, let name):
                visibleEntries[directory]?[name] = nil
                if survives { entries[directory]?[name] = nil }
            default: break
            }
        }
        var directories: [String] = []
        var files: [(path: String, file: DiskObjectID)] = []
        var unvisited: [(path: String, directory: DiskObjectID)] = [("", 0)]
        while let (path, directory) = unvisited.popLast() {
            for (name, object) in (entries[directory] ?? [:]).sorted(by: { $0.key < $1.key }) {
                let entryPath = path.isEmpty ? name : "\(path)/\(name)"
                if entries[object] == nil {
                    files.append((entryPath, object))
                } else {
                    directories.append(entryPath)
                    unvisited.append((entryPath, object))
                }
            }
        }
        return (directories, files)
    }
}

/// The state of the disk after one power cut.
struct CrashState {
    /// The part of a torn write that survives.
    enum Tear: Hashable {
        case beginning, end
        /// The write extended the file, but left only zeros.
        case hole
    }

    /// The time of the power cut, as the number of events that precede it.
    var moment: Int
    /// The number of directory entry changes that survive.
    var entryChangeCount: Int
    /// The event indexes of the directory entry changes, among the first `entryChangeCount`, that are lost nevertheless
    /// because their directory was not synced. Some file systems preserve the order of entry changes only within a
    /// directory.
    var lostEntryChanges: Set<Int> = []
    /// The indexes of the unsynced changes to files that are lost.
    var lostEvents: Set<Int> = []
    /// The surviving part of each torn write, by the index of its event.
    var tornWrites: [Int: Tear] = [:]

    /// The surviving bytes of a write and their offset.
    static func survivingPart(of bytes: [UInt8], at offset: Int, _ tear: Tear) -> (
        offset: Int, bytes: ArraySlice<UInt8>
    ) {
        let tearOffset = CrashState.tearOffset(offset, bytes.count) ?? 0
        return switch tear {
        case .beginning: (offset, bytes[..<tearOffset])
        case .end: (offset + tearOffset, bytes[tearOffset...])
        case .hole: (offset + bytes.count, [])
        }
    }

    /// The numbers of the 512-byte sectors in which no byte of a torn write survives.
    static func lostSectors(byteCount count: Int, at offset: Int, _ tear: Tear) -> Range<Int> {
        let boundary = offset + (tearOffset(offset, count) ?? 0)
        let end = (offset + max(count, 1) - 1) / 512 + 1
        return switch tear {
        case .beginning: boundary / 512..<end
        case .end: offset / 512..<boundary / 512
        case .hole: offset / 512..<end
        }
    }

    /// The offset, relative to the start of a write, of a 512-byte sector boundary near the write's middle; `nil` if
    /// the write is within one sector.
    static func tearOffset(_ offset: Int, _ count: Int) -> Int? {
        let boundary = (offset + count / 2) / 512 * 512
        if boundary > offset { return boundary - offset }
        return boundary + 512 < offset + count ? boundary + 512 - offset : nil
    }
}
