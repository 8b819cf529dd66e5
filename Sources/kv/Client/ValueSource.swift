import ArgumentParser
import Glibc
import KVEssentials
import SystemPackage

/// The source of the value for `kv put`.
enum ValueSource: Hashable {
    case text(String)
    case standardInput
    case file(String)

    /// The longest value that any server accepts.
    static let maximumLength = 64 << 20

    /// Parses the command-line argument: `-` means standard input, and anything else is the value itself.
    /// - Throws: `ValidationError` if it starts with `@`, which names a file in tools such as curl.
    init(_ argument: String) throws {
        guard argument.utf8.first == UInt8(ascii: "@") else {
            self = argument == "-" ? .standardInput : .text(argument)
            return
        }
        let path: String = String(decoding: argument.utf8.dropFirst(), as: UTF8.self)
        throw ValidationError(
            """
            a value that starts with @ could mean a file or text. Pass it on standard input:
              the file:  kv put KEY < \(path.isEmpty ? "FILE" : Wording.shellQuoted(path))
              the text:  printf %s \(Wording.shellQuoted(argument)) | kv put KEY
            """)
    }

    /// The file at `path`, or standard input for `-`.
    init(path: String) { self = path == "-" ? .standardInput : .file(path) }

    /// Blocks until the whole value has been read.
    /// - Throws: `CommandFailure` if the value cannot be read, or is longer than any server accepts.
    func bytes() throws(CommandFailure) -> [UInt8] {
        switch self {
        case .text(let text): return RawArguments.bytes(of: text)
        case .standardInput: return try ValueSource.read(STDIN_FILENO, "standard input")
        case .file(let path):
            let file: FileDescriptor
            do { file = try .open(reading: path) } catch {
                throw CommandFailure(.error, "cannot open \(path): \(error)")
            }
            defer { close(file.rawValue) }
            return try ValueSource.read(file.rawValue, path)
        }
    }

    /// Reads the value from standard input, if it was omitted from the command line. Empty input is rejected, so that a
    /// script that runs `kv put KEY $VALUE` with an unset variable does not erase the key's value.
    static func readOmittedValue(from descriptor: Int32 = STDIN_FILENO) throws -> [UInt8] {
        let bytes = isatty(descriptor) == 1 ? [] : try read(descriptor, "standard input")
        guard !bytes.isEmpty else {
            throw ValidationError(
                "the value is missing; pass it as an argument or on standard input. For an empty value, pass '' or -")
        }
        return bytes
    }

    private static func read(_ descriptor: Int32, _ name: String) throws(CommandFailure) -> [UInt8] {
        let bytes: [UInt8]
        do { bytes = try FileDescriptor(rawValue: descriptor).read(upTo: maximumLength + 1) } catch {
            throw CommandFailure(.error, "cannot read \(name): \(error)")
        }
        guard bytes.count <= maximumLength else {
            throw CommandFailure(.error, "\(name) exceeds the maximum value size of \(maximumLength) bytes")
        }
        return bytes
    }
}
