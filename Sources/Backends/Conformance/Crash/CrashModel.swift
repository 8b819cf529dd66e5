/// Determines which events of a trace a power cut can undo.
///
/// Writes that a barrier (sync) covers survive. Any combination of the other changes to content, lengths and attributes
/// may be lost, and a write may be torn. Changes to directory entries keep their order, as on a journaling file system:
/// a prefix of them survives, and that prefix includes at least the changes whose directory was synced.
struct CrashModel {
    let trace: DiskTrace
    /// The indexes of the events that change directory entries.
    let names: [Int]
    /// For each event, the index of the barrier that made it durable, or `Int.max` if none did.
    private let durableFrom: [Int]
    /// For each moment, the number of directory entry changes that are durable.
    private let durableNameCounts: [Int]
    /// For each moment: the number of acknowledged batches, the batch in progress, and the value of `shown(at:)`.
    private let progress: [(acknowledged: Int, begun: Int?, shown: Int?)]

    /// All moments of the trace. A moment is a point between events: moment n precedes event n, and the last moment
    /// follows all events.
    var moments: ClosedRange<Int> { 0...trace.events.count }

    init(_ trace: DiskTrace) {
        self.trace = trace
        var names: [Int] = []
        var durableFrom = [Int](repeating: .max, count: trace.events.count)
        var durableNameCounts = [0]
        var progress: [(acknowledged: Int, begun: Int?, shown: Int?)] = [(0, nil, nil)]
        var pending: [Int] = []
        for (index, event) in trace.events.enumerated() {
            var firm = durableNameCounts[index]
            var (acknowledged, begun, shown) = progress[index]
            switch event {
            case .sync(let barrier, let covered):
                pending.removeAll { earlier in
                    guard earlier < covered, barrier.covers(trace.events[earlier], at: earlier) else { return false }
                    durableFrom[earlier] = index
                    return true
                }
                if let last = names.lastIndex(where: { durableFrom[$0] <= index }) { firm = max(firm, last + 1) }
            case .mark(.begin(let batch)): begun = batch
            case .mark(.acknowledged(let batch)): (acknowledged, begun) = (batch + 1, nil)
            case .mark(.shown(let operations)): (begun, shown) = (nil, operations)
            case .mark: break
            default:
                pending.append(index)
                if event.file == nil { names.append(index) }
            }
            durableNameCounts.append(firm)
            progress.append((acknowledged, begun, shown))
        }
        self.names = names
        self.durableFrom = durableFrom
        self.durableNameCounts = durableNameCounts
        self.progress = progress
    }

    func acknowledged(at moment: Int) -> Int { progress[moment].acknowledged }
    func begun(at moment: Int) -> Int? { progress[moment].begun }
    /// The number of workload operations that the second worker found after a kill; `nil` until that worker has
    /// reported the number.
    func shown(at moment: Int) -> Int? { progress[moment].shown }

    /// The possible numbers of surviving directory entry changes: at least the durable changes, and at most all changes
    /// so far.
    func nameCounts(at moment: Int) -> ClosedRange<Int> {
        var low = 0
        var high = names.count
        while low < high {
            let middle = (low + high) / 2
            if names[middle] < moment { low = middle + 1 } else { high = middle }
        }
        return min(durableNameCounts[moment], low)...low
    }

    func isDurable(_ event: Int, at moment: Int) -> Bool { durableFrom[event] < moment }

    /// The directory entry changes among the first `count` that a power cut can undo, grouped by directory.
    func unsyncedNames(_ count: Int, at moment: Int) -> [Set<Int>] {
        var directories: [DiskObject: Set<Int>] = [:]
        for index in names[..<count] where !isDurable(index, at: moment) {
            // A rename belongs to its destination directory.
            if let directory = trace.events[index].directories.last {
                directories[directory, default: []].insert(index)
            }
        }
        return directories.sorted { $0.key < $1.key }.map(\.value)
    }

    /// Whether the barrier at `index` made anything durable, so that a power cut could undo more without it.
    func isEffective(barrier index: Int) -> Bool { durableFrom.contains(index) }

    /// The paths of the directories and files in the store's directory after the first `count` directory entry changes,
    /// in an order in which they can be created.
    /// - Parameter lostOutOfOrder: the changes among the first `count` that are lost.
    func tree(
        names count: Int, without lostOutOfOrder: Set<Int> = []
    ) -> (directories: [String], files: [(path: String, file: DiskObject)]) {
        var entries: [DiskObject: [String: DiskObject]] = [0: [:]]
        // The entries as the process saw them, including those that never reached the disk.
        var meant = entries
        for index in names[..<count] {
            let isLeft = !lostOutOfOrder.contains(index)
            switch trace.events[index] {
            case .create(let directory, let name, let object, let isDirectory):
                if isDirectory { (entries[object], meant[object]) = ([:], [:]) }
                meant[directory]?[name] = object
                if isLeft { entries[directory]?[name] = object }
            case .link(let directory, let name, let object):
                meant[directory]?[name] = object
                if isLeft { entries[directory]?[name] = object }
            case .rename(let from, let name, let to, let newName):
                let object = meant[from]?.removeValue(forKey: name)
                meant[to]?[newName] = object
                guard isLeft else { continue }
                entries[from]?[name] = nil
                entries[to]?[newName] = object
            case .exchange(let one, let name, let other, let otherName):
                let (first, second) = (meant[one]?[name], meant[other]?[otherName])
                meant[one]?[name] = second
                meant[other]?[otherName] = first
                guard isLeft else { continue }
                entries[one]?[name] = second
                entries[other]?[otherName] = first
            case .remove(let directory, let name):
                meant[directory]?[name] = nil
                if isLeft { entries[directory]?[name] = nil }
            default: break
            }
        }
        var directories: [String] = []
        var files: [(path: String, file: DiskObject)] = []
        var open: [(path: String, directory: DiskObject)] = [("", 0)]
        while let (path, directory) = open.popLast() {
            for (name, object) in (entries[directory] ?? [:]).sorted(by: { $0.key < $1.key }) {
                let place = path.isEmpty ? name : "\(path)/\(name)"
                if entries[object] == nil {
                    files.append((place, object))
                } else {
                    directories.append(place)
                    open.append((place, object))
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

    var moment: Int
    /// The number of directory entry changes that survive.
    var names: Int
    /// The changes among the first `names` that are lost nevertheless, because their directory was not synced. Some
    /// file systems preserve the order of entry changes only within a directory.
    var lostOutOfOrder: Set<Int> = []
    var lost: Set<Int> = []
    var torn: [Int: Tear] = [:]

    /// The surviving bytes of a write and their offset.
    static func remains(of bytes: [UInt8], at offset: Int, _ tear: Tear) -> (offset: Int, bytes: ArraySlice<UInt8>) {
        let cut = CrashState.cut(offset, bytes.count) ?? 0
        return switch tear {
        case .beginning: (offset, bytes[..<cut])
        case .end: (offset + cut, bytes[cut...])
        case .hole: (offset + bytes.count, [])
        }
    }

    /// The sectors of a torn write that are lost entirely.
    static func lostSectors(of count: Int, at offset: Int, _ tear: Tear) -> Range<Int> {
        let border = offset + (cut(offset, count) ?? 0)
        let end = (offset + max(count, 1) - 1) / 512 + 1
        return switch tear {
        case .beginning: border / 512..<end
        case .end: offset / 512..<border / 512
        case .hole: offset / 512..<end
        }
    }

    /// The offset, relative to the start of a write, of a 512-byte sector boundary near the write's middle; `nil` if
    /// the write is within one sector.
    static func cut(_ offset: Int, _ count: Int) -> Int? {
        let border = (offset + count / 2) / 512 * 512
        if border > offset { return border - offset }
        return border + 512 < offset + count ? border + 512 - offset : nil
    }
}
