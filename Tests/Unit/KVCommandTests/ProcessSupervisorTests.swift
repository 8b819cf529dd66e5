import Foundation
import Synchronization
import Testing

@testable import kv

/// One process of `kv up`. The executable is a link to the shell, so that tests can remove and restore it.
@Suite struct ProcessSupervisorTests {
    /// Supervises a process that runs `script` in its own directory, until `isEnough` returns `true` for a printed
    /// line.
    private func keep(
        _ script: String, wasHealthy: Bool,
        until isEnough: @escaping @Sendable (_ program: String, _ line: String) -> Bool
    ) async throws {
        let files = FileManager.default
        let directory = files.temporaryDirectory.appendingPathComponent("kv-keeper-\(UUID().uuidString)").path
        try files.createDirectory(atPath: directory, withIntermediateDirectories: true)
        defer { #expect(throws: Never.self) { try files.removeItem(atPath: directory) } }
        let program = "\(directory)/program"
        try link(program)
        let (enough, told) = AsyncStream<Void>.makeStream()
        let processSupervisor = ProcessSupervisor(
            spec: ProcessSupervisor.ProcessSpec(
                name: "worker1", arguments: ["-c", script], logPath: "\(directory)/log"),
            executable: program, restartsOnFailure: true, wasEverHealthy: { wasHealthy },
            printLine: { if isEnough(program, $0) { told.finish() } })
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask {
                defer { told.finish() }
                try await processSupervisor.run {}
            }
            for await _ in enough {}
            group.cancelAll()
            try await group.waitForAll()
        }
    }

    @Test func `a failed restart is retried until the process starts`() async throws {
        let lines = Mutex<[String]>([])
        let script = #"test -e "$0.ran" && echo second && exec cat; touch "$0.ran"; rm "$0"; echo first; exit 7"#
        try await keep(script, wasHealthy: true) { program, line in
            if line.contains("could not be run") { #expect(throws: Never.self) { try link(program) } }
            lines.withLock { $0.append(line) }
            return line == "second"
        }
        let shown = lines.withLock { $0 }
        #expect(shown.count == 4)
        #expect(shown.prefix(2) == ["first", "exited with status 7; restarting in 250 ms"])
        #expect(shown.dropFirst(2).first?.hasSuffix("restarting in 500 ms") == true, "\(shown)")
        #expect(shown.last == "second")
    }

    @Test func `a process failure is fatal before the cluster has become healthy`() async {
        let failure = await #expect(throws: CommandFailure.self) {
            try await keep("exit 7", wasHealthy: false) { _, _ in false }
        }
        #expect(failure?.message == "worker1 could not start: it exited with status 7")
    }
}

private func link(_ program: String) throws {
    try FileManager.default.createSymbolicLink(atPath: program, withDestinationPath: "/bin/sh")
}
