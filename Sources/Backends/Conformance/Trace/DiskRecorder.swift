import CTrace
import Glibc

/// Converts a worker process's system calls into a `DiskTrace` of the files in one directory.
final class DiskRecorder: TraceObserver {
    private struct InodeID: Hashable {
        var device: UInt64
        var inode: UInt64
    }

    private(set) var trace = DiskTrace()
    /// Whether syncs are left out of the trace. `KillObserver` sets this when it kills the process during a sync, so
    /// that the interrupted sync does not count as completed.
    var ignoresSyncs = false
    /// The name suffixes of memory-mapped files that the backend can recreate, so that their writes need not be traced.
    private let rebuildableSuffixes: [String]
    /// The files and directories by inode. An inode is reused after its file is removed, so each inode maps to its
    /// newest object.
    private var objectsByInode: [InodeID: DiskObjectID] = [:]
    /// The current entries of each directory, by name. Object 0 is the store's directory.
    private var directoryEntries: [DiskObjectID: [String: DiskObjectID]] = [0: [:]]
    /// For each thread, the number of events in the trace when its current call started. A sync covers only events that
    /// were recorded before the sync started.
    private var eventCountAtCallStart: [pid_t: Int] = [:]

    init(directory: String, rebuildableSuffixes: [String]) throws {
        self.rebuildableSuffixes = rebuildableSuffixes
        guard let identity = DiskRecorder.inodeID(directory) else {
            throw ConformanceFailure("cannot read the directory \(directory)")
        }
        objectsByInode[identity] = 0
    }

    func willEnter(_ call: SystemCall) -> Intervention {
        eventCountAtCallStart[call.thread] = trace.events.count
        return .none
    }

    // MARK: Resolving arguments

    private static func inodeID(_ path: String, followingLinks: Bool = true) -> InodeID? {
        var status = stat()
        let code = followingLinks ? stat(path, &status) : lstat(path, &status)
        return code == 0 ? InodeID(device: UInt64(status.st_dev), inode: UInt64(status.st_ino)) : nil
    }

    /// The file or directory that the call's descriptor argument at `index` refers to; `nil` unless it is in the
    /// store's directory.
    func objectOfDescriptorArgument(_ call: SystemCall, _ index: Int) -> DiskObjectID? {
        DiskRecorder.inodeID(Tracee(thread: call.thread).path(of: call.int32Argument(index))).flatMap {
            objectsByInode[$0]
        }
    }

    /// Splits the call's path argument at `index` into its parent directory and its last component. Returns `nil`
    /// unless the parent is the store's directory or one of its subdirectories.
    /// - Parameter base: the index of the argument with the directory descriptor that a relative path starts from;
    ///   `nil` for the working directory.
    func directoryEntry(_ call: SystemCall, pathArgument index: Int, baseArgument base: Int? = nil) -> (
        directory: DiskObjectID, name: String
    )? {
        let tracee = Tracee(thread: call.thread)
        var path = tracee.text(at: call.arguments[index])
        while path.count > 1, path.hasSuffix("/") { path.removeLast() }
        let slash = path.lastIndex(of: "/")
        let name = slash.map { String(path[path.index(after: $0)...]) } ?? path
        let parent = slash.map { $0 == path.startIndex ? "/" : String(path[..<$0]) } ?? "."
        let descriptor = base.map { call.int32Argument($0) } ?? AT_FDCWD
        guard let identity = DiskRecorder.inodeID(tracee.path(parent, from: descriptor)) else { return nil }
        return objectsByInode[identity].map { ($0, name) }
    }

    /// The existing file or directory that the call's path argument at `index` refers to.
    func existingObject(_ call: SystemCall, pathArgument index: Int, baseArgument base: Int? = nil) -> DiskObjectID? {
        directoryEntry(call, pathArgument: index, baseArgument: base).flatMap {
            directoryEntries[$0.directory]?[$0.name]
        }
    }

    func isInStoreDirectory(_ call: SystemCall, pathArgument index: Int, baseArgument base: Int? = nil) -> Bool {
        directoryEntry(call, pathArgument: index, baseArgument: base) != nil
    }

    func path(_ directory: DiskObjectID, _ name: String) -> String {
        directory == 0 ? name : "\(trace.paths[directory] ?? "?")/\(name)"
    }

    // MARK: Recording changes

    /// Records a reason why the trace is incomplete.
    func recordGap(_ reason: String) {
        if !trace.gaps.contains(reason) { trace.gaps.append(reason) }
    }

    func append(_ change: DiskEvent) { trace.events.append(change) }

    func appendSync(_ barrier: DiskBarrier, _ call: SystemCall) {
        if ignoresSyncs { return }
        append(.sync(barrier, coveredEventCount: eventCountAtCallStart[call.thread] ?? trace.events.count))
    }

    func appendCreation(_ directory: DiskObjectID, _ name: String, isDirectory: Bool, at path: String) {
        guard let identity = DiskRecorder.inodeID(path, followingLinks: !isDirectory) else {
            return recordGap("a new file disappeared before it could be inspected")
        }
        let object = trace.paths.count
        objectsByInode[identity] = object
        trace.paths[object] = self.path(directory, name)
        if isDirectory { directoryEntries[object] = [:] }
        directoryEntries[directory]?[name] = object
        append(.create(in: directory, name: name, object, isDirectory: isDirectory))
    }

    func isDirectory(_ object: DiskObjectID) -> Bool { directoryEntries[object] != nil }

    func hasEntry(_ directory: DiskObjectID, _ name: String) -> Bool { directoryEntries[directory]?[name] != nil }

    func appendRename(_ from: (directory: DiskObjectID, name: String), _ to: (directory: DiskObjectID, name: String)) {
        let object = directoryEntries[from.directory]?.removeValue(forKey: from.name)
        directoryEntries[to.directory]?[to.name] = object
        if let object { trace.paths[object] = path(to.directory, to.name) }
        append(.rename(from: from.directory, name: from.name, to: to.directory, newName: to.name))
    }

    func appendExchange(
        _ one: (directory: DiskObjectID, name: String), _ other: (directory: DiskObjectID, name: String)
    ) {
        guard let first = directoryEntries[one.directory]?[one.name],
            let second = directoryEntries[other.directory]?[other.name]
        else {
            return recordGap("an exchange with an unknown file cannot be traced")
        }
        directoryEntries[one.directory]?[one.name] = second
        directoryEntries[other.directory]?[other.name] = first
        trace.paths[first] = path(other.directory, other.name)
        trace.paths[second] = path(one.directory, one.name)
        append(.exchange(in: one.directory, name: one.name, with: other.directory, otherName: other.name))
    }

    func appendRemoval(_ directoryEntry: (directory: DiskObjectID, name: String)) {
        directoryEntries[directoryEntry.directory]?[directoryEntry.name] = nil
        append(.remove(in: directoryEntry.directory, name: directoryEntry.name))
    }

    func appendLink(_ directoryEntry: (directory: DiskObjectID, name: String), to object: DiskObjectID) {
        directoryEntries[directoryEntry.directory]?[directoryEntry.name] = object
        append(.link(in: directoryEntry.directory, name: directoryEntry.name, object))
    }

    /// Handles a file that is memory-mapped for writing, so that its bytes change without a system call. The trace is
    /// then incomplete, unless the file is rebuildable.
    func recordWritableMapping(of object: DiskObjectID) {
        let path = trace.paths[object] ?? "?"
        if rebuildableSuffixes.contains(where: { path.hasSuffix($0) }) { return }
        recordGap("\(path) is written through a memory map, which cannot be traced")
    }
}
