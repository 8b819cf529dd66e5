import Foundation
import KVTestSupport
import Testing

/// Builds `Tests/Support/Plugins/flawed.c`, which describes its faults.
enum FlawedPlugin {
    /// - Returns: the path of the library.
    static func compile(in directory: TestDirectory, name: String = "flawed", flags: [String] = []) async throws
        -> String
    {
        let (root, library) = (Repository.root.path, "\(directory.path)/libkv_\(name).so")
        let arguments = [
            "-shared", "-fPIC", "-pthread", "-I\(root)/Sources/Backends/CPlugin", "-o", library,
            "\(root)/Tests/Support/Plugins/flawed.c",
        ]
        // Swift brings clang to systems that have no other compiler.
        let script = #"exec ${CC:-$(command -v cc || echo clang)} "$@""#
        let result = try await run("/bin/sh", ["-c", script, "cc"] + arguments + flags, log: directory.path + "/cc")
        try #require(result.status == 0, "\(result.errors)")
        return library
    }
}
