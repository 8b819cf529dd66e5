import Foundation
import KVTestSupport

/// The `kv` that the tests run: `KV_EXECUTABLE`, or the one that was built next to the test bundle.
enum Executable {
    struct Missing: Error, CustomStringConvertible {
        var description: String
    }

    static func path() throws -> String {
        if let path = ProcessInfo.processInfo.environment["KV_EXECUTABLE"] { return path }
        let candidates = directories.map { $0.appending(path: "kv").path }
        guard let path = candidates.first(where: FileManager.default.isExecutableFile) else {
            throw Missing(
                description: "no kv executable; build it with swift build, or set KV_EXECUTABLE. Looked at: "
                    + candidates.joined(separator: ", "))
        }
        return path
    }

    /// Where builds put executables: next to the bundle, and then in the package's own debug directory.
    private static var directories: [URL] {
        var directories: [URL] = []
        var directory = URL(filePath: CommandLine.arguments[0]).resolvingSymlinksInPath()
        for _ in 0..<4 {
            directory.deleteLastPathComponent()
            directories.append(directory)
        }
        let package = Repository.root
        directories.append(package.appending(path: ".build/debug"))
        return directories
    }

    /// This process's environment, without the variables that configure `kv`.
    static let environment = ProcessInfo.processInfo.environment.filter { !$0.key.hasPrefix("KV_") }
}
