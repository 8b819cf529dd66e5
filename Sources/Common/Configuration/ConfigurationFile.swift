import Glibc
public import KVProtocols
import SystemPackage

extension ClusterConfiguration {
    /// Reads a file and validates it as `load(text:)` does. `path` is relative to the working directory. Blocks.
    /// - Throws: the reason that the file cannot be read, or all problems in its contents.
    public static func load(
        path: String, overrides: Overrides = Overrides(), knownBackends: [BackendFactory]
    ) throws(ConfigurationProblems) -> ClusterConfiguration {
        try load(text: readText(ofFile: path), source: path, overrides: overrides, knownBackends: knownBackends)
    }

    /// Reads a configuration file without parsing it. Blocks.
    package static func readText(ofFile path: String) throws(ConfigurationProblems) -> String {
        do throws(FileReadError) {
            return try readUTF8(path)
        } catch {
            let problem = ConfigurationProblem(path: "", message: error.message, origin: nil)
            throw ConfigurationProblems(source: path, problems: [problem])
        }
    }

    private struct FileReadError: Error {
        var message: String
    }

    /// Reads the file as UTF-8. Stops once the file exceeds the limit of `JSONReader`, which then rejects the text as
    /// too large.
    private static func readUTF8(_ path: String) throws(FileReadError) -> String {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw FileReadError(message: "cannot open the file: \(systemMessage(errno))") }
        defer { _ = close(descriptor) }
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 64 << 10)
        while bytes.count <= JSONReader.maximumLength {
            let count = chunk.withUnsafeMutableBytes { read(descriptor, $0.baseAddress, $0.count) }
            if count == 0 { break }
            if count < 0 {
                if errno == EINTR { continue }
                throw FileReadError(message: "cannot read the file: \(systemMessage(errno))")
            }
            bytes += chunk[..<count]
        }
        if bytes.starts(with: [0xEF, 0xBB, 0xBF]) { bytes.removeFirst(3) }
        guard let text = String(validating: bytes, as: UTF8.self) else {
            throw FileReadError(message: "is not UTF-8 text")
        }
        return text
    }

    private static func systemMessage(_ code: Int32) -> String { Errno(rawValue: code).description }
}
