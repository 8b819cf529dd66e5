import Foundation
import KVTestSupport
import KVBackends
import KVPluginBackend
import KVProtocols
import Testing

extension Trait where Self == ConditionTrait {
    /// The short run needs no RocksDB, and leaves out all example backends.
    static var needsExamples: Self { .enabled(if: !TestRun.isShort, "`make test-all` runs it") }

    static func needs(_ program: String) -> Self { .enabled(if: TestRun.isInstalled(program), "install \(program)") }
}

/// RocksDB and the backends in `Sources/Backends/PluginExamples`, built as the guide describes, and optionally one more
/// that a developer wants to test.
enum PluginExamples {
    static let root = Repository.root.path

    private static let names = ["memory", "tiny", "page", "rocksdb"]

    /// Why the examples could not be built; `nil` if they were.
    static let failure: String? = {
        let targets = names.map { ".build/plugins/libkv_\($0).so" }
        let result = run("make", ["--silent", "--directory", root] + targets)
        return result.isSuccess
            ? nil : "make \(targets.joined(separator: " ")) failed, see .ci/install-dependencies: \(result.text)"
    }()

    /// Empty when the examples can't be built, which a test reports. `KV_TEST_PLUGIN` is the path of another library.
    static let testedBackends: [TestedBackend] = {
        var libraries = !TestRun.isShort && failure == nil ? names.map(path) : []
        if let mine = ProcessInfo.processInfo.environment["KV_TEST_PLUGIN"] { libraries.append(mine) }
        return libraries.map(subject)
    }()

    static func path(_ name: String) -> String { "\(root)/.build/plugins/libkv_\(name).so" }

    /// The registry's `plugin` backend, bound to a library and named after the marker in its directories.
    static func subject(_ library: String) -> TestedBackend {
        @Sendable func context(_ context: BackendContext) -> BackendContext {
            var context = context
            context.options[PluginBackend.libraryOption] = .string(library)
            return context
        }
        do {
            let type = try PluginBackend.directoryType(context(BackendContext(path: "", partitions: 1)))
            let plugin = try BackendRegistry.factory(type: "plugin")
            return TestedBackend(
                factory: BackendFactory(type: type, summary: "for tests", loadsLibrary: true) {
                    given throws(StorageError) in
                    try plugin.open(context(given))
                }, library: library)
        } catch {
            fatalError("\(error)")
        }
    }

    /// Compiles C into a shared library in `directory`.
    /// - Throws: the compiler's output.
    static func compile(_ source: String, in directory: String, name: String = "test", flags: [String] = []) throws
        -> String
    {
        let file = "\(directory)/\(name).c"
        try source.write(toFile: file, atomically: true, encoding: .utf8)
        let library = "\(directory)/lib\(name).so"
        let environment = ProcessInfo.processInfo.environment
        let compilers = environment["CC"].map { [$0] } ?? ["cc", "clang"]
        let header = "-I\(root)/Sources/Backends/CPlugin"
        let arguments = ["-shared", "-fPIC", "-Wall", "-Wextra", "-Werror", header] + flags + ["-o", library, file]
        var texts: [String] = []
        for compiler in compilers {
            let result = run(compiler, arguments)
            if result.isSuccess { return library }
            texts.append("\(compiler): \(result.text)")
        }
        throw CompilerFailure(description: "no C compiler, or it refuses the source: \(texts.joined(separator: "; "))")
    }

    struct CompilerFailure: Error, CustomStringConvertible {
        var description: String
    }

    /// Runs a program from the search path, and returns its combined output.
    private static func run(_ program: String, _ arguments: [String]) -> (isSuccess: Bool, text: String) {
        let process = Process()
        let pipe = Pipe()
        process.executableURL = URL(filePath: "/usr/bin/env")
        process.arguments = [program] + arguments
        process.standardOutput = pipe
        process.standardError = pipe
        do { try process.run() } catch { return (false, "\(error)") }
        let data = pipe.fileHandleForReading.readDataToEndOfFile()
        process.waitUntilExit()
        return (process.terminationStatus == 0, String(decoding: data, as: UTF8.self))
    }
}
