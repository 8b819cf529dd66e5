/// Identifies a file or directory of the traced process. Objects are numbered in order of appearance, and 0 is the
/// store's directory.
typealias DiskObjectID = Int

/// One event of a trace: a change that the traced process made to the files in its directory, a sync, or a mark.
enum DiskEvent {
    case write(DiskObjectID, offset: Int, bytes: [UInt8])
    case resize(DiskObjectID, length: Int)
    /// Zeroes `count` bytes at `offset`. The file grows only if `extends` is set.
    case zero(DiskObjectID, offset: Int, count: Int, extends: Bool)
    /// Sets an extended attribute, or removes it if `bytes` is `nil`.
    case attribute(DiskObjectID, name: String, bytes: [UInt8]?)
    case create(in: DiskObjectID, name: String, DiskObjectID, isDirectory: Bool)
    case link(in: DiskObjectID, name: String, DiskObjectID)
    case rename(from: DiskObjectID, name: String, to: DiskObjectID, newName: String)
    /// Swaps the names of two files or directories.
    case exchange(in: DiskObjectID, name: String, with: DiskObjectID, otherName: String)
    case remove(in: DiskObjectID, name: String)
    /// A sync, with its scope and the number of events that were recorded before it started. Of those events, it makes
    /// the ones within its scope durable. For a synchronous write, the number includes the write itself.
    case sync(DiskBarrier, coveredEventCount: Int)
    /// A progress report that the traced process wrote.
    case mark(ProgressMark)

    /// The file whose content, length or attributes the change affects.
    var file: DiskObjectID? {
        switch self {
        case .write(let file, _, _), .resize(let file, _), .zero(let file, _, _, _), .attribute(let file, _, _): file
        default: nil
        }
    }

    /// The directories whose entries the change affects.
    var directories: [DiskObjectID] {
        switch self {
        case .create(let directory, _, _, _), .link(let directory, _, _), .remove(let directory, _): [directory]
        case .rename(let from, _, let to, _), .exchange(let from, _, let to, _): from == to ? [from] : [from, to]
        default: []
        }
    }
}

/// The scope of a sync: the data that the call makes durable before it returns.
enum DiskBarrier {
    /// A file's content and length, and its extended attributes if `attributes` is set.
    case file(DiskObjectID, attributes: Bool)
    /// The entries of a directory.
    case directory(DiskObjectID)
    case everything
    /// One synchronous write, as with `O_DSYNC`, identified by the index of its event.
    case event(Int)

    /// Whether the barrier makes this change durable. Syncing a file does not cover its directory entries.
    func covers(_ change: DiskEvent, at index: Int) -> Bool {
        switch self {
        case .everything: true
        case .event(let event): event == index
        case .directory(let directory): change.directories.contains(directory)
        case .file(let file, let attributes):
            if case .attribute = change, !attributes { false } else { change.file == file }
        }
    }
}

/// All changes of a traced process, in the order in which the calls returned.
struct DiskTrace {
    var events: [DiskEvent] = []
    /// The latest path of each object, relative to the store's directory.
    var paths: [DiskObjectID: String] = [0: "."]
    /// The reasons that the trace is incomplete, such as a memory-mapped file or an unsupported call. Empty if it is
    /// complete.
    var gaps: [String] = []

    /// A short description of the event at `index`.
    func describe(_ index: Int) -> String {
        func path(_ object: DiskObjectID) -> String { paths[object] ?? "file \(object)" }
        return switch events[index] {
        case .write(let file, let offset, let bytes): "write \(bytes.count) bytes at \(offset) of \(path(file))"
        case .resize(let file, let length): "set length \(length) of \(path(file))"
        case .zero(let file, let offset, let count, _): "zero \(count) bytes at \(offset) of \(path(file))"
        case .attribute(let file, let name, let bytes): "\(bytes == nil ? "remove" : "set") \(name) of \(path(file))"
        case .create(let directory, let name, _, let isDirectory):
            "create \(isDirectory ? "directory " : "")\(path(directory))/\(name)"
        case .link(let directory, let name, let file): "link \(path(directory))/\(name) to \(path(file))"
        case .rename(let from, let name, let to, let newName): "rename \(path(from))/\(name) to \(path(to))/\(newName)"
        case .exchange(let one, let name, let other, let otherName):
            "exchange \(path(one))/\(name) with \(path(other))/\(otherName)"
        case .remove(let directory, let name): "remove \(path(directory))/\(name)"
        case .mark(let mark): "-- \(mark.text.prefix(60))"
        case .sync(.everything, _): "sync everything"
        case .sync(.event(let event), _): "sync of event \(event)"
        case .sync(.directory(let directory), _): "fsync directory \(path(directory))"
        case .sync(.file(let file, let attributes), _): "\(attributes ? "fsync" : "fdatasync") \(path(file))"
        }
    }
}
