import Glibc
import KVProtocols
import KVStorage
import KVSystem
import SystemPackage

/// The user's private directory of undo files, which also records the commands that saved nothing.
package struct UndoDirectory: Sendable {
    private static let maximumAgeMilliseconds: UInt64 = 7 * 86_400_000
    private static let maximumBytes = 512 << 20
    private static let maximumFiles = 1_000
    /// The mode of a file after which a command ran that has no entry. Setting it works on a disk without any space.
    private static let followedByGapMode: mode_t = 0o400

    let path: String

    /// The directory of this process's user, which may not exist yet.
    package init() {
        let configured: String? = ProcessEnvironment.variable("XDG_STATE_HOME").flatMap { $0.hasPrefix("/") ? $0 : nil }
        // `sudo -E` and `su` keep the variables of another user.
        let home: String? = ProcessEnvironment.variable("HOME").flatMap { Self.owner(of: $0) == geteuid() ? $0 : nil }
        let usual: String? = (configured ?? home.map { "\($0)/.local/state" }).map {
            DataDirectory.canonicalPath(of: "\($0)/kv/undo")
        }
        // In the container image, the home directory is a data directory.
        if let usual, [0, geteuid()].contains(Self.owner(of: usual)), DataDirectory.enclosingDirectory(of: usual) == nil
        {
            path = usual
        } else {
            path = "/tmp/kv-undo-\(geteuid())"
        }
    }

    init(path: String) { self.path = path }

    /// Whether the file has a name of this directory. A script's own file works without a state directory.
    package static func mayContain(_ file: String) -> Bool { UndoEntry(path: file) != nil }

    /// Deletes the files that are older than a week. Creates nothing, and opens no file.
    package func deleteExpiredFiles() throws {
        let now: UInt64 = Clocks.wallMilliseconds()
        for entry in try entries() {
            // A name is in the future after the clock was set back.
            let time: UInt64 = entry.time <= now ? entry.time : UInt64(clamping: entry.status.st_mtim.tv_sec) * 1_000
            if time + Self.maximumAgeMilliseconds <= now { try entry.delete() }
        }
    }

    /// The paths of the files that have not been undone, newest first.
    package func pendingPaths() throws -> [String] { try entries().filter { $0.kind == .pending }.map(\.path) }

    /// Returns the file of the last write command that has not been undone.
    /// - Throws: if there is none, or if that command saved nothing.
    package func lastCommandsPath() throws -> String {
        let entries: [UndoEntry] = try entries()
        guard let file = entries.first(where: { $0.kind == .pending }) else {
            throw TransferError(
                .error,
                "there is nothing to undo; only `kv put`, `kv del` and `kv import --overwrite` save what they replace, "
                    + "and only at a terminal or with --undo-file")
        }
        let problem: String
        if let command = entries.prefix(while: { $0.kind != .pending }).lazy.compactMap(\.unsavedCommand).first {
            problem = "the last write command, `kv \(command)`, saved nothing here or only a part of its change"
        } else if file.status.st_mode & 0o777 == Self.followedByGapMode {
            problem = "the last write command has no undo file"
        } else if access(path, W_OK) != 0 {
            problem = "\(path) is not writable, so it may lack the last write command"
        } else {
            return file.path
        }
        throw TransferError(
            .error,
            "nothing was changed, because \(problem). If it had --undo-file, name that file. To undo an earlier "
                + "command, name its file from `kv undo --list`")
    }

    package func isLastCommands(_ file: String) -> Bool {
        (try? lastCommandsPath()) == DataDirectory.canonicalPath(of: file)
    }

    /// Records that a command is about to write, so that `lastCommandsPath` does not return an earlier one's file.
    /// Durable on return, and needs no disk space.
    /// - Parameter command: its name, such as `snapshot restore`.
    package func beginWrite(_ command: String) throws -> UndoMark {
        let entries: [UndoEntry] = try entries()
        var mark = UndoMark(directory: self, command: command)
        guard let previous = entries.first(where: { $0.kind == .pending }) else { return mark }
        let entry = UndoEntry(in: path, after: entries.first, .unsaved(command: command))
        // An empty file needs no block.
        let descriptor: Int32 = open(entry.path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else {
            try Self.recordGap(after: previous)
            return mark
        }
        close(descriptor)
        mark.entry = entry
        try SystemDisk().syncDirectory(path)
        return mark
    }

    /// Creates the directory, makes space in it, and returns the path for a new file with this many keys.
    func makePath(keyCount: Int) throws -> String {
        try Self.create(path)
        guard isPrivate else {
            throw TransferError(
                .error, "\(path) must belong to this user, and be writable by no other; or set XDG_STATE_HOME")
        }
        let entries: [UndoEntry] = try entries()
        try Self.evict(from: entries)
        return UndoEntry(in: path, after: entries.first, .pending, keyCount: keyCount).path
    }

    /// If the file is in this directory, takes it out of `pendingPaths`.
    package func markUndone(_ file: String) throws {
        let canonical: String = DataDirectory.canonicalPath(of: file)
        let entries: [UndoEntry] = try entries().filter { $0.kind == .pending }
        guard let index = entries.firstIndex(where: { $0.path == canonical }) else { return }
        if entries[index].status.st_mode & 0o777 == Self.followedByGapMode,
            let older = entries[index...].dropFirst().first
        {
            try Self.recordGap(after: older)
        }
        try SystemDisk().rename(canonical, to: entries[index].undonePath)
    }

    /// Newest first. A directory that another user could have filled counts as empty.
    func entries() throws -> [UndoEntry] {
        guard isPrivate else { return [] }
        let entries: [UndoEntry] = try SystemDisk().entryNames(in: path).compactMap { UndoEntry(path: "\(path)/\($0)") }
        // Of two concurrent commands, the one that saved nothing counts as the later.
        return entries.sorted { ($0.time, $0.kind == .pending ? 0 : 1) > ($1.time, $1.kind == .pending ? 0 : 1) }
    }

    private var isPrivate: Bool {
        var status = stat()
        return lstat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR && status.st_uid == geteuid()
            && status.st_mode & 0o022 == 0
    }

    /// Leaves space for one more file. Each victim is the oldest among the changes of one order of magnitude: of the
    /// one that uses most of the exceeded limit. A flood of small changes therefore evicts only its own kind.
    private static func evict(from entries: [UndoEntry]) throws {
        var files: [(entry: UndoEntry, bytes: Int, magnitude: Int)] = entries.filter { $0.unsavedCommand == nil }.map {
            let bytes = Int($0.status.st_size)
            // The names of 0.6.0 have no count.
            let weight: Int = ($0.keyCount ?? bytes / 256) + bytes >> 20
            return ($0, bytes, weight <= 1 ? 0 : String(weight).count)
        }
        while true {
            let hasTooMany: Bool = files.count >= maximumFiles
            guard hasTooMany || files.reduce(UndoFile.maximumBytes, { $0 + $1.bytes }) > maximumBytes else { return }
            let usage = [Int: Int](files.map { ($0.magnitude, hasTooMany ? 1 : $0.bytes) }, uniquingKeysWith: +)
            let magnitude: Int? = usage.max { ($0.value, $1.key) < ($1.value, $0.key) }?.key
            guard let index = files.lastIndex(where: { $0.magnitude == magnitude }) else { return }
            let victim: UndoEntry = files.remove(at: index).entry
            if victim.kind == .pending, let older = files[index...].first(where: { $0.entry.kind == .pending }) {
                try recordGap(after: older.entry)
            }
            try victim.delete()
            if victim.kind == .pending { try deleteMarks(before: victim, in: entries) }
        }
    }

    /// Deletes the records of unsaved commands between `entry` and the previous file that has not been undone.
    static func deleteMarks(before entry: UndoEntry, in entries: [UndoEntry]) throws {
        let earlier = entries.drop { $0.path != entry.path }.dropFirst().prefix { $0.kind != .pending }
        for other in earlier where other.unsavedCommand != nil { try other.delete() }
    }

    private static func recordGap(after entry: UndoEntry) throws {
        do {
            let file = try FileDescriptor.open(entry.path, .readOnly, options: [.noFollow, .closeOnExec])
            try file.closeAfter {
                guard fchmod(file.rawValue, followedByGapMode) == 0, fsync(file.rawValue) == 0 else {
                    throw Errno(rawValue: errno)
                }
            }
        } catch Errno.noSuchFileOrDirectory {
            // A concurrent command has deleted it.
        } catch {
            throw TransferError(.error, "cannot change \(entry.path): \(error)")
        }
    }

    /// The owner of the path, or else of its nearest ancestor that exists.
    private static func owner(of path: String) -> uid_t {
        var (status, path): (stat, String) = (stat(), path)
        while stat(path, &status) != 0, parentDirectory(of: path) != path { path = parentDirectory(of: path) }
        return status.st_uid
    }

    private static func create(_ path: String) throws {
        let parent: String = parentDirectory(of: path)
        guard access(path, F_OK) != 0, parent != path else { return }
        try create(parent)
        guard mkdir(path, 0o700) == 0 || errno == EEXIST else {
            throw TransferError(.error, "cannot create \(path): \(Errno(rawValue: errno))")
        }
        try SystemDisk(followsDirectoryLinks: true).syncDirectory(parent)
    }
}
