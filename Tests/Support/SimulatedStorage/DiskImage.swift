/// The content of a disk and of the page cache above it. It is a value type, so that the state at every moment can be
/// kept and examined after each possible power cut.
struct DiskImage {
    static let sector = 512

    /// One file: its cached content, its content on disk, and the sectors that differ because they have not been
    /// synced.
    struct Content {
        var cached: [UInt8]
        var disk: [UInt8]
        var dirty: Set<Int> = []
        /// If `false`, the file system may still lose the file's current length.
        var isLengthDurable = false
    }

    enum Node: Hashable {
        case directory
        case file(Int)
    }

    /// A change of directory entries that no directory sync has made durable.
    enum NameChange {
        case add(String, Node)
        case remove(String)
        case rename(String, String, Node)
    }

    /// The result of a power cut for one change that was never synced.
    enum CrashOutcome {
        case lost
        case kept
        /// Only this many bytes of a sector are new. Any other kind of change is kept.
        case torn(Int)
    }

    private(set) var contents: [Int: Content] = [:]
    private(set) var names: [String: Node] = ["/": .directory]
    private var durableNames: [String: Node] = ["/": .directory]
    private var changes: [(directory: String, change: NameChange)] = []
    /// The number of files ever created.
    private(set) var created = 0

    /// How many bytes at the end of each file have no space allocated.
    var holes: [Int: Int] = [:]

    /// The space that all files use.
    var bytes: Int {
        names.keys.compactMap(id(of:)).reduce(0) { $0 + (contents[$1]?.cached.count ?? 0) - holes[$1, default: 0] }
    }

    // MARK: File system calls

    static func directory(of path: String) -> String {
        guard let slash = path.lastIndex(of: "/"), slash != path.startIndex else { return "/" }
        return String(path[..<slash])
    }

    func id(of path: String) -> Int? {
        if case .file(let id) = names[path] { id } else { nil }
    }

    mutating func makeDirectory(_ path: String) {
        change(path, .add(path, .directory))
    }

    mutating func create(_ path: String, length: Int) -> Int {
        let zeros = [UInt8](repeating: 0, count: length)
        created += 1
        contents[created] = Content(cached: zeros, disk: zeros)
        change(path, .add(path, .file(created)))
        return created
    }

    mutating func rename(_ path: String, to new: String) {
        guard let node = names[path] else { return }
        change(path, .rename(path, new, node))
    }

    mutating func remove(_ path: String) {
        change(path, .remove(path))
    }

    mutating func write(_ id: Int, _ bytes: [UInt8], at offset: Int) {
        guard !bytes.isEmpty else { return }
        contents[id]?.cached.replaceSubrange(offset..<offset + bytes.count, with: bytes)
        for sector in offset / Self.sector...(offset + bytes.count - 1) / Self.sector {
            contents[id]?.dirty.insert(sector)
        }
    }

    mutating func sync(_ id: Int) {
        for sector in contents[id]?.dirty ?? [] { copy(sector, of: id) }
        contents[id]?.dirty = []
        contents[id]?.isLengthDurable = true
    }

    /// Fails a sync as Linux does: the pages are marked clean, but never reached the disk.
    mutating func failSync(_ id: Int) {
        contents[id]?.dirty = []
    }

    mutating func syncDirectory(_ path: String) {
        for (directory, change) in changes where directory == path { Self.apply(change, to: &durableNames) }
        changes.removeAll { $0.directory == path }
    }

    /// Silently changes the bytes of a file.
    mutating func corrupt(_ path: String, _ body: (inout [UInt8]) -> Void) {
        guard let id = id(of: path), var content = contents[id] else { return }
        body(&content.disk)
        content.cached = content.disk
        content.dirty = []
        contents[id] = content
    }

    // MARK: Power cuts

    /// The number of changes that a power cut may keep or lose: each length, sector and name that was not synced.
    var uncertain: Int {
        contents.values.reduce(changes.count) { $0 + $1.dirty.count + ($1.isLengthDurable ? 0 : 1) }
    }

    /// Applies a power cut. `fates` decides the result for each uncertain change, in an order that depends only on the
    /// history.
    mutating func crash(_ fates: [CrashOutcome]) {
        var next = fates.makeIterator()
        for id in contents.keys.sorted() {
            guard let content = contents[id] else { continue }
            var hasLength = content.isLengthDurable
            if !hasLength, let fate = next.next() { if case .lost = fate {} else { hasLength = true } }
            for sector in content.dirty.sorted() {
                switch next.next() ?? .lost {
                case .lost: break
                case .kept: copy(sector, of: id)
                case .torn(let bytes): copy(sector, of: id, bytes: bytes)
                }
            }
            let disk = hasLength ? contents[id]?.disk ?? [] : []
            contents[id] = Content(cached: disk, disk: disk, isLengthDurable: true)
        }
        for (_, change) in changes {
            if case .lost = next.next() ?? .lost { continue }
            Self.apply(change, to: &durableNames)
        }
        changes = []
        dropOrphans()
        names = durableNames
        contents = contents.filter { names.values.contains(.file($0.key)) }
    }

    /// Removes the entries of directories whose own entry was lost.
    private mutating func dropOrphans() {
        for path in durableNames.keys.sorted() where durableNames[Self.directory(of: path)] != .directory {
            durableNames[path] = nil
        }
    }

    private mutating func change(_ path: String, _ change: NameChange) {
        Self.apply(change, to: &names)
        changes.append((Self.directory(of: path), change))
    }

    private static func apply(_ change: NameChange, to names: inout [String: Node]) {
        switch change {
        case .add(let path, let node): names[path] = node
        case .remove(let path): names[path] = nil
        case .rename(let path, let new, let node):
            // Whether or not the creation under the old name was lost, the file is now at its new path.
            names[path] = nil
            names[new] = node
        }
    }

    private mutating func copy(_ sector: Int, of id: Int, bytes: Int = DiskImage.sector) {
        guard let content = contents[id] else { return }
        let start = sector * Self.sector
        let range = start..<min(start + bytes, content.cached.count)
        contents[id]?.disk.replaceSubrange(range, with: content.cached[range])
    }
}
