import FoundationEssentials
import Glibc
import KVProtocols
import KVServer
import KVStorage
import SystemPackage

/// The user's private directory of undo files. Their names are `MILLISECONDS-PID.kvsnap`.
struct UndoDirectory {
    private static let maximumAgeMilliseconds: UInt64 = 7 * 86_400_000
    private static let maximumBytes = 512 << 20
    private static let maximumFiles = 1_000
    private static let suffix = "kvsnap"
    private static let undoneSuffix = "undone.kvsnap"

    let path: String

    /// Creates the directory if it is missing.
    init() throws {
        let configured: String? = TargetOptions.environmentVariable("XDG_STATE_HOME").flatMap {
            $0.hasPrefix("/") ? $0 : nil
        }
        guard let state = configured ?? TargetOptions.environmentVariable("HOME").map({ "\($0)/.local/state" }) else {
            throw CommandFailure(.error, "neither XDG_STATE_HOME nor HOME is set")
        }
        let usual: String = DataDirectory.canonicalPath(of: "\(state)/kv/undo")
        // In the container image, the home directory is a data directory.
        path = DataDirectory.enclosingDirectory(of: usual) == nil ? usual : "/tmp/kv-undo-\(geteuid())"
        try Self.create(path)
        var status = stat()
        guard lstat(path, &status) == 0, status.st_uid == geteuid(), status.st_mode & 0o022 == 0 else {
            throw CommandFailure(
                .error, "\(path) must belong to this user, and be writable by no other; or set XDG_STATE_HOME")
        }
    }

    private static func create(_ path: String) throws {
        let parent: String = parentDirectory(of: path)
        guard access(path, F_OK) != 0, parent != path else { return }
        try create(parent)
        guard mkdir(path, 0o700) == 0 || errno == EEXIST else {
            throw CommandFailure(.error, "cannot create \(path): \(Errno(rawValue: errno))")
        }
        try SystemDisk(followsDirectoryLinks: true).syncDirectory(parent)
    }

    /// Returns the path for a new file, which sorts after the others even if the clock was set back.
    func makePath() throws -> String {
        let time: UInt64 = max(WallClock.milliseconds(), (try prune().first?.time ?? 0) &+ 1)
        return "\(path)/\(time)-\(getpid()).\(Self.suffix)"
    }

    /// The paths of the files that have not been undone, newest first.
    func pendingPaths() throws -> [String] { try prune().filter { $0.suffix == Self.suffix }.map(\.path) }

    /// Whether the file has a name of this directory. A script's own file works without a state directory.
    static func mayContain(_ file: String) -> Bool { file.split(separator: "/").last.flatMap(parse) != nil }

    private static func parse(_ name: Substring) -> (time: UInt64, suffix: Substring)? {
        let parts: [Substring] = name.split(maxSplits: 2) { $0 == "-" || $0 == "." }
        guard parts.count == 3, parts[0].count == 13, let time = UInt64(parts[0]), Int(parts[1]) != nil,
            [suffix, undoneSuffix, suffix + FileReplacement.userPathSuffix].contains(String(parts[2]))
        else { return nil }
        return (time, parts[2])
    }

    /// If the file is in this directory, takes it out of `pendingPaths`. Returns its path afterwards.
    func markUndone(_ file: String) throws -> String {
        let canonical: String = DataDirectory.canonicalPath(of: file)
        guard try pendingPaths().contains(canonical) else { return file }
        let renamed: String = canonical.dropLast(Self.suffix.count) + Self.undoneSuffix
        try SystemDisk(followsDirectoryLinks: true).rename(canonical, to: renamed)
        return renamed
    }

    /// Deletes the oldest files beyond the limits, which leave space for one more. Returns the others, newest first.
    private func prune() throws -> [(path: String, time: UInt64, suffix: Substring)] {
        var files: [(path: String, time: UInt64, suffix: Substring)] = []
        for name in try FileManager.default.contentsOfDirectory(atPath: path) {
            if let (time, suffix) = Self.parse(name[...]) { files.append(("\(path)/\(name)", time, suffix)) }
        }
        files.sort { $0.time > $1.time }
        let now: UInt64 = WallClock.milliseconds()
        var bytes: Int = UndoFile.maximumBytes
        let kept = files.prefix(Self.maximumFiles - 1).prefix { file in
            var status = stat()
            if stat(file.path, &status) == 0 { bytes += Int(status.st_size) }
            return bytes <= Self.maximumBytes && now < file.time + Self.maximumAgeMilliseconds
        }
        // A concurrent command may have deleted the file.
        for file in files.dropFirst(kept.count) where unlink(file.path) != 0 && errno != ENOENT {
            throw CommandFailure(.error, "cannot delete \(file.path): \(Errno(rawValue: errno))")
        }
        return Array(kept)
    }
}
