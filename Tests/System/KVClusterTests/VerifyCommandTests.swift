import Foundation
import KVTestSupport
import Testing

/// The case of `kv backend verify` that runs a real node.
@Suite(.needsFullRun) struct VerifyCommandTests {
    private let logs: TestDirectory
    private let disk: TestDirectory

    init() throws {
        logs = try TestDirectory()
        disk = try TestDirectory()
    }

    private var command: [String] { ["backend", "verify", "--path", disk.path, "--only", "real node"] }

    private func verify(_ arguments: [String], variables: [String: String] = [:]) async throws -> CommandResult {
        let result = try await run(
            Executable.path(), command + arguments, log: logs.path + "/kv",
            environment: Executable.environment.merging(variables) { $1 }, within: .seconds(600))
        #expect(try FileManager.default.contentsOfDirectory(atPath: disk.path).isEmpty)
        return result
    }

    @Test func `a correct plugin passes regardless of the user's environment variables`() async throws {
        let library = try await FlawedPlugin.compile(in: logs)
        let variables = [
            "KV_NODE_BACKEND_TYPE": "memory", "KV_NODE_NAME": "other", "KV_CA": logs.path + "/absent", "KV_TYPO": "1",
        ]
        let result = try await verify(["--plugin", library], variables: variables)
        #expect(result.status == 0 && result.output.hasPrefix("passed   a real node"), "\(result)")
        #expect(result.output.hasSuffix("1 cases passed, 0 skipped, 0 failed\n"))
    }

    @Test func `a backend that is not durable is skipped`() async throws {
        let result = try await verify(["memory"])
        #expect(result.status == 0 && result.output.hasPrefix("skipped  a real node"), "\(result)")
        #expect(result.output.hasSuffix("the backend is not durable\n0 cases passed, 1 skipped, 0 failed\n"))
    }

    @Test func `a plugin that loses a value fails, with the step and the node's log`() async throws {
        let library = try await FlawedPlugin.compile(in: logs)
        let result = try await verify(["plugin", "--option", "library=\(library)", "--option", "fault=drops large"])
        #expect(result.status == 1 && result.output.hasPrefix("FAILED   plugin: a real node"), "\(result)")
        // The step varies, because the scrub can find the loss before the restart does.
        let parts = result.output.split(separator: "\n  the node's last log lines:\n")
        try #require(parts.count == 2, "\(result.output)")
        #expect(parts[0].contains(#/and a kill: (writing|flushing|overwriting|stopping|restarting|reading) /#))
        #expect(parts[1].contains("replica quarantined"), "\(result.output)")
        #expect(result.output.hasSuffix("0 cases passed, 0 skipped, 1 failed\n"))
    }

    @Test func `a node that hangs in its backend exits when the command is killed`() async throws {
        let library = try await FlawedPlugin.compile(in: logs)
        let file = logs.path + "/pid"
        let process = try TestProcess(
            Executable.path(), command + ["--plugin", library, "--option", "fault=hangs"], log: logs.path + "/kv",
            environment: Executable.environment.merging(["TEST_PID_FILE": file]) { $1 })
        var node = ""
        try await eventually("the node opens its backend") {
            node = try String(contentsOfFile: file, encoding: .utf8)
            return !node.isEmpty
        }
        // A process that has exited has no executable, even if no parent has waited for it yet.
        let isRunning = { [node] in FileManager.default.fileExists(atPath: "/proc/\(node)/exe") }
        #expect(isRunning())
        await process.destroy()
        try await eventually("the node exits") { !isRunning() }
    }
}
