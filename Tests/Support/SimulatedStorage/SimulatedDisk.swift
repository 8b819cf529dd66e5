import KVProtocols
import KVSystem
import Synchronization

/// An in-memory disk that fails on demand and reports every step that it takes.
final class SimulatedDisk: StorageDisk {
    struct State {
        var image: DiskImage
        var locks: Set<String> = []
        /// Calls that changed something, or tried to.
        var calls = 0
        var syncs = 0
        var writes = 0
        var isFull = false
        /// Existing files can be written and renamed, but there is no space for a new file.
        var rejectsFiles = false
        /// The number of files that can be created until others are removed; `nil` for no limit.
        var filesLeft: Int?
        /// A rename finds the disk full if the file's old or new name begins with this.
        var rejectedRename: String?
        /// The free space that the disk reports.
        var space = DiskSpace(totalBytes: 0, freeBytes: 0, freeInodes: 0)
        /// Replaces `space`: the files then share this many bytes with `otherBytes`, and are created only if they fit.
        var capacity: Int?
        var otherBytes = 0
        /// How much of each journal file takes no space, so that its header can be scaled like the other sizes.
        var freeHeaderBytes = 0
        /// Whether allocating the space of an existing file fails.
        var hasUnfillableHoles: Bool = false
        var failsNextSync = false
        /// Reads of this file fail if they include this offset.
        var unreadable: (file: Int, offset: Int)?
        /// The calls with these numbers fail with `failure`.
        var failing: Range<Int> = 0..<0
        var failure = SimulatedDisk.broken
        /// Whether one of the failed calls was a sync.
        var hasFailedSync = false

        /// `nil` without a capacity.
        var freeBytes: Int? {
            capacity.map {
                max($0 - otherBytes - image.bytes + image.names.keys.reduce(0) { $0 + discount(of: $1) }, 0)
            }
        }

        func discount(of path: String) -> Int {
            DiskImage.directory(of: path).hasSuffix("/journal") ? freeHeaderBytes : 0
        }
    }

    let state: Mutex<State>
    /// Called with the disk's state during each call, when its effect is visible but not durable, and after each sync.
    private let observe: (@Sendable (DiskImage) -> Void)?

    init(_ image: DiskImage = DiskImage(), observe: (@Sendable (DiskImage) -> Void)? = nil) {
        state = Mutex(State(image: image))
        self.observe = observe
    }

    static let broken = StorageError(.io, "the disk failed", cause: "EIO")
    static let full = StorageError(.full, "the disk is full", cause: "ENOSPC")

    enum Call {
        case change
        /// Needs free space.
        case growth
        case sync
    }

    /// Counts one call, and then either fails it, if requested, or performs and reports it.
    private func call<Result>(
        _ kind: Call, _ body: (inout State) throws(StorageError) -> Result
    ) throws(StorageError) -> Result {
        let (result, image) = try state.withLock { state throws(StorageError) -> (Result, DiskImage) in
            state.calls += 1
            if state.failing.contains(state.calls) {
                if kind == .sync { state.hasFailedSync = true }
                throw state.failure
            }
            if kind == .growth, state.isFull { throw SimulatedDisk.full }
            let result = try body(&state)
            return (result, state.image)
        }
        observe?(image)
        return result
    }

    private func finish(_ body: (inout State) -> Void) {
        let image = state.withLock { state in
            body(&state)
            return state.image
        }
        observe?(image)
    }

    func makeDirectory(_ path: String) throws(StorageError) -> DirectoryCreation {
        let (isThere, hasParent) = state.withLock { state in
            (state.image.names[path] != nil, state.image.names[DiskImage.directory(of: path)] == .directory)
        }
        if isThere { return .alreadyExists }
        guard hasParent else { return .parentMissing }
        try call(.growth) { $0.image.makeDirectory(path) }
        return .created
    }

    func permissions(ofDirectory path: String) throws(StorageError) -> UInt32? {
        state.withLock { $0.image.names[path] == .directory ? 0o700 : nil }
    }

    func entryNames(in directory: String) throws(StorageError) -> [String] {
        state.withLock { state in
            state.image.names.keys
                .filter { $0 != "/" && DiskImage.directory(of: $0) == directory }
                .compactMap { $0.split(separator: "/").last.map(String.init) }.sorted()
        }
    }

    func open(_ path: String) throws(StorageError) -> any StorageFile {
        let found = state.withLock { state in
            state.image.id(of: path).map { ($0, state.image.contents[$0]?.cached.count ?? 0) }
        }
        guard let (id, length) = found else { throw StorageError(.io, "no such file", cause: "ENOENT", path: path) }
        return SimulatedFile(self, id, length: length)
    }

    func create(_ path: String, length: Int) throws(StorageError) -> any StorageFile {
        let id = try call(.growth) { state throws(StorageError) -> Int in
            if state.rejectsFiles || state.filesLeft == 0 || length - state.discount(of: path) > state.freeBytes ?? .max
            {
                throw SimulatedDisk.full
            }
            if let left = state.filesLeft { state.filesLeft = left - 1 }
            guard state.image.names[path] == nil else {
                throw StorageError(.io, "exists", cause: "EEXIST", path: path)
            }
            return state.image.create(path, length: length)
        }
        return SimulatedFile(self, id, length: length)
    }

    func rename(_ path: String, to new: String) throws(StorageError) {
        try call(.growth) { state throws(StorageError) in
            guard state.image.names[path] != nil else { throw StorageError(.io, "no such file", cause: "ENOENT") }
            let names: [Substring] = [path, new].compactMap { $0.split(separator: "/").last }
            if let name = state.rejectedRename, names.contains(where: { $0.hasPrefix(name) }) {
                throw SimulatedDisk.full
            }
            state.image.rename(path, to: new)
        }
    }

    func remove(_ path: String) throws(StorageError) {
        try call(.change) { state throws(StorageError) in
            guard state.image.names[path] != nil else { throw StorageError(.io, "no such file", cause: "ENOENT") }
            state.image.remove(path)
            if let left = state.filesLeft { state.filesLeft = left + 1 }
        }
    }

    func syncDirectory(_ path: String) throws(StorageError) {
        try call(.sync) { _ in }
        finish { $0.image.syncDirectory(path) }
    }

    func space(in directory: String) throws(StorageError) -> DiskSpace {
        state.withLock { state in
            guard let capacity = state.capacity, let free = state.freeBytes else { return state.space }
            return DiskSpace(totalBytes: UInt64(capacity), freeBytes: UInt64(free), freeInodes: .max)
        }
    }

    func lock(_ path: String) throws(StorageError) -> any StorageLock {
        let isNew = try state.withLock { state throws(StorageError) -> Bool in
            guard !state.locks.contains(path) else { throw StorageError(.inUse, "locked", path: path) }
            return state.image.names[path] == nil
        }
        if isNew { _ = try call(.growth) { $0.image.create(path, length: 4) } }
        state.withLock { _ = $0.locks.insert(path) }
        return SimulatedLock(self, path)
    }

    fileprivate func write(_ id: Int, _ bytes: [UInt8], at offset: Int) throws(StorageError) {
        do {
            try call(.growth) { state in
                state.writes += 1
                state.image.write(id, bytes, at: offset)
            }
        } catch {
            // The write keeps the part that was done before it failed.
            finish { $0.image.write(id, Array(bytes.prefix(bytes.count / 2)), at: offset) }
            throw error
        }
    }

    fileprivate func sync(_ id: Int) throws(StorageError) {
        do {
            try call(.sync) { state throws(StorageError) in
                state.syncs += 1
                if state.failsNextSync {
                    state.failsNextSync = false
                    throw StorageError(.io, "sync failed", cause: "EIO")
                }
            }
        } catch {
            finish { $0.image.failSync(id) }
            throw error
        }
        finish { $0.image.sync(id) }
    }

    fileprivate func read(_ id: Int, at offset: Int, count: Int) -> ArraySlice<UInt8> {
        state.withLock { $0.image.contents[id]?.cached.dropFirst(offset).prefix(count) ?? [] }
    }

    fileprivate func release(_ path: String) {
        state.withLock { _ = $0.locks.remove(path) }
    }

    /// Simulates a power cut, after which any part of the unsynced data may remain.
    func crash(_ randomness: inout Randomness) {
        let image = state.withLock { $0.image }.crashed(&randomness)
        state.withLock { $0 = State(image: image, calls: $0.calls, syncs: $0.syncs, writes: $0.writes) }
    }

    func corrupt(_ path: String, _ body: (inout [UInt8]) -> Void) {
        state.withLock { $0.image.corrupt(path, body) }
    }
}

private final class SimulatedFile: StorageFile {
    private let disk: SimulatedDisk
    private let id: Int
    let length: Int

    init(_ disk: SimulatedDisk, _ id: Int, length: Int) {
        self.disk = disk
        self.id = id
        self.length = length
    }

    func read(at offset: Int, into buffer: UnsafeMutableRawBufferPointer) throws(StorageError) -> Int {
        if let bad = disk.state.withLock({ $0.unreadable }), bad.file == id,
            offset..<offset + buffer.count ~= bad.offset
        {
            throw SimulatedDisk.broken
        }
        let bytes = disk.read(id, at: offset, count: buffer.count)
        buffer.copyBytes(from: bytes)
        return bytes.count
    }

    func write(_ parts: [UnsafeRawBufferPointer], at offset: Int) throws(StorageError) {
        try disk.write(id, parts.flatMap { Array($0) }, at: offset)
    }

    func sync() throws(StorageError) { try disk.sync(id) }

    func reserveSpace() throws(StorageError) {
        try disk.state.withLock { state throws(StorageError) in
            guard !state.hasUnfillableHoles, state.image.holes[id, default: 0] <= state.freeBytes ?? .max else {
                throw SimulatedDisk.full
            }
            state.image.holes[id] = nil
        }
    }

    func punchHole(from offset: Int) -> Bool {
        disk.state.withLock { state in
            guard state.capacity != nil, length - offset > state.image.holes[id, default: 0] else { return false }
            state.image.holes[id] = length - offset
            return true
        }
    }

    func close() {}
}

private final class SimulatedLock: StorageLock {
    private let disk: SimulatedDisk
    private let path: String

    init(_ disk: SimulatedDisk, _ path: String) {
        self.disk = disk
        self.path = path
    }

    func release() { disk.release(path) }
}
