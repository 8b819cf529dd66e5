import ArgumentParser
import FoundationEssentials
import Glibc
import KVEssentials

/// The `--force` flag of commands that write a file. Scripts run these commands repeatedly with the same file name, so
/// the commands replace their own earlier output even without the flag.
struct OverwriteOptions: ParsableArguments {
    /// The size limit for reading an existing file to check whether it is the command's earlier output.
    private static let maximumFileBytes: Int = 4 << 20

    @Flag(help: "Overwrite the file even if this command has not written it.")
    var force = false

    /// Checks that the file may be overwritten.
    /// - Throws: `CommandFailure` if the file exists and is neither empty nor JSON of this type, unless `--force` is
    ///   set.
    func checkCanOverwrite(_ path: String, holding type: (some Decodable).Type) throws(CommandFailure) {
        try OutputLocation.check(path)
        var status = stat()
        guard !force, lstat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG, status.st_size > 0 else { return }
        do {
            _ = try JSONDecoder().decode(type, from: Data(contentsOfFile: path, limit: Self.maximumFileBytes))
        } catch {
            let cause: String = error is DecodingError ? "has other contents" : "cannot be read"
            throw CommandFailure(.error, "\(path) already exists and \(cause); choose another name or pass --force")
        }
    }
}
