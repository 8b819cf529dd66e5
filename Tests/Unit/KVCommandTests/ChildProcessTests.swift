import Synchronization
import Testing

@testable import kv

@Suite struct ChildProcessTests {
    private final class Lines: Sendable {
        let all = Mutex<[String]>([])
        func add(_ line: Substring) { all.withLock { $0.append(String(line)) } }
    }

    @Test func `stdout and stderr lines are delivered, including a last line without a newline`() async throws {
        let lines = Lines()
        let child = try ChildProcess(
            executable: "/bin/sh", arguments: ["-c", "echo one; echo two >&2; printf three"], onLine: lines.add)
        #expect(await child.termination == .status(0))
        #expect(lines.all.withLock { $0 } == ["one", "two", "three"])
    }

    @Test func `an exit status is distinguished from a signal`() async throws {
        let status = try ChildProcess(executable: "/bin/sh", arguments: ["-c", "exit 7"]) { _ in }
        #expect(await status.termination == .status(7))
        let killed = try ChildProcess(executable: "/bin/sh", arguments: ["-c", "kill -9 $$"]) { _ in }
        #expect(await killed.termination == .signal(9))
    }

    @Test func `stopping a child closes its standard input`() async throws {
        let lines = Lines()
        let child = try ChildProcess(
            executable: "/bin/sh", arguments: ["-c", "trap '' TERM; echo ready; cat; exit 3"], onLine: lines.add)
        // Before the trap is set, the signal would terminate the shell.
        while lines.all.withLock({ $0.isEmpty }) { await Task.yield() }
        child.closeInputAndTerminate()
        #expect(await child.termination == .status(3))
        child.closeInputAndTerminate()
        child.forceKill()
    }

    @Test func `a child that does not stop can be killed`() async throws {
        let child = try ChildProcess(
            executable: "/bin/sh", arguments: ["-c", "trap '' TERM; while :; do sleep 1; done"]
        ) {
            _ in
        }
        child.forceKill()
        #expect(await child.termination == .signal(9))
    }

    @Test func `a missing executable is reported`() {
        #expect(throws: CommandFailure.self) {
            try ChildProcess(executable: "/nonexistent/kv", arguments: []) { _ in }
        }
    }
}
