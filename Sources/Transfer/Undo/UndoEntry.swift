import Glibc
import KVSystem
import SystemPackage

/// A file of the undo directory. Its name, `MILLISECONDS-PID[-KEYS].SUFFIX`, has all that is needed to order and
/// expire it, because every command reads the directory.
struct UndoEntry: Sendable {
    enum Kind: Hashable {
        /// `kvsnap`: the saved values of a command.
        case pending
        /// `NAME.unsaved`: an empty file for a command that has not saved its whole change.
        case unsaved(command: String)
        /// A file that has been undone, or whose writer has not finished. It may hold values too.
        case other
    }

    private static let suffix = "kvsnap"
    private static let markSuffix = ".unsaved"

    let path: String
    /// In milliseconds since 1970.
    let time: UInt64
    let keyCount: Int?
    let kind: Kind

    var unsavedCommand: String? { if case .unsaved(let command) = kind { command } else { nil } }
    var undonePath: String { path.dropLast(Self.suffix.count) + "undone.\(Self.suffix)" }

    /// All zeros if the file is gone.
    var status: stat {
        var status = stat()
        return lstat(path, &status) == 0 ? status : stat()
    }

    /// Returns `nil` for a name that is not ours.
    init?(path: String) {
        let slash: String.Index? = path.utf8.lastIndex(of: UInt8(ascii: "/"))
        let name: Substring.UTF8View = path[...].utf8[(slash.map { path.utf8.index(after: $0) } ?? path.startIndex)...]
        guard let dot = name.firstIndex(of: UInt8(ascii: ".")) else { return nil }
        let numbers: [UInt64?] = name[..<dot].split(separator: UInt8(ascii: "-")).map { UInt64(Substring($0)) }
        let suffix = Substring(name[dot...].dropFirst())
        guard 2...3 ~= numbers.count, !numbers.contains(nil), let time = numbers[0],
            1_000_000_000_000..<10_000_000_000_000 ~= time
        else { return nil }
        if suffix == Self.suffix {
            kind = .pending
        } else if suffix.hasSuffix(Self.markSuffix) {
            kind = .unsaved(command: String(suffix.dropLast(Self.markSuffix.count).map { $0 == "_" ? " " : $0 }))
        } else if suffix == "undone.\(Self.suffix)" || suffix.hasSuffix(".kv-partial") {
            kind = .other
        } else {
            return nil
        }
        self.path = path
        self.time = time
        keyCount = numbers.count == 3 ? numbers[2].flatMap { UInt32(exactly: $0) }.map { Int($0) } : nil
    }

    /// Names a new entry, which sorts after `newest` even if the clock was set back.
    init(in directory: String, after newest: UndoEntry?, _ kind: Kind, keyCount: Int? = nil) {
        var suffix: String = Self.suffix
        if case .unsaved(let command) = kind { suffix = String(command.map { $0 == " " ? "_" : $0 }) + Self.markSuffix }
        time = max(Clocks.wallMilliseconds(), (newest?.time ?? 999_999_999_999) + 1)
        path = "\(directory)/\(time)-\(getpid())\(keyCount.map { "-\($0)" } ?? "").\(suffix)"
        self.keyCount = keyCount
        self.kind = kind
    }

    func delete() throws(TransferError) {
        // A concurrent command may have deleted the file.
        guard unlink(path) != 0, errno != ENOENT else { return }
        throw TransferError(.error, "cannot delete \(path): \(Errno(rawValue: errno))")
    }
}
