import Glibc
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
        let child = ChildProcess(
            executable: "/bin/sh", arguments: ["-c", "echo one; echo two >&2; printf three"], onLine: lines.add)
        #expect(await child.termination == .status(0))
        #expect(lines.all.withLock { $0 } == ["one", "two", "three"])
    }

    @Test func `an exit status is distinguished from a signal`() async throws {
        let status = ChildProcess(executable: "/bin/sh", arguments: ["-c", "exit 7"]) { _ in }
        #expect(await status.termination == .status(7))
        let killed = ChildProcess(executable: "/bin/sh", arguments: ["-c", "kill -9 $$"]) { _ in }
        #expect(await killed.termination == .signal(9))
    }

    @Test func `stopping a child closes its standard input`() async throws {
        let lines = Lines()
        let child = ChildProcess(
            executable: "/bin/sh", arguments: ["-c", "trap '' TERM; echo ready; cat; exit 3"], onLine: lines.add)
        // Before the trap is set, the signal would terminate the shell.
        while lines.all.withLock({ $0.isEmpty }) { await Task.yield() }
        await child.closeInputAndTerminate()
        #expect(await child.termination == .status(3))
        await child.closeInputAndTerminate()
        child.send(SIGKILL)
    }

    @Test func `a child that does not stop can be killed`() async throws {
        let child = ChildProcess(
            executable: "/bin/sh", arguments: ["-c", "trap '' TERM; while :; do sleep 1; done"]
        ) {
            _ in
        }
        child.send(SIGKILL)
        #expect(await child.termination == .signal(9))
    }

    @Test func `a long line is delivered in pieces, and invalid UTF-8 is replaced`() async {
        let lines = Lines()
        let script: String = #"printf '%70000s\n\377\n' ''"#
        let child = ChildProcess(executable: "/bin/sh", arguments: ["-c", script], onLine: lines.add)
        #expect(await child.termination == .status(0))
        #expect(lines.all.withLock { $0.map(\.utf8.count) } == [65_536, 4_464, 3])
    }

    @Test func `a missing executable is reported`() async {
        let child = ChildProcess(executable: "/nonexistent/kv", arguments: []) { _ in }
        #expect(await child.termination.description.hasPrefix(#"could not be run (Executable "/nonexistent/kv""#))
    }
}
