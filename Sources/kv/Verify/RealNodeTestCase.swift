import KVBackendBench
import KVClient
import KVConformance
import KVProtocols
import KVServer

/// The last test case of `kv backend verify`. It runs a real node to find incompatibilities between the node and a
/// backend. The conformance suite cannot find those, because the suite's module does not depend on the node.
struct RealNodeTestCase {
    static let name = "a real node keeps its data across a clean stop and a kill"

    /// What a step does. `flush` does not trigger a flush; it waits until the node has flushed to the backend.
    private enum Action {
        case start, flush, stop, kill
        case write(round: Int)
        case check(afterRound: Int)
    }

    /// The steps, in order. Rounds 1 and 3 change keys that are already in the backend. The node is stopped after round
    /// 1 and killed after round 3, without waiting for a flush.
    private static let steps: [(title: String, action: Action)] = [
        ("starting on an empty directory", .start),
        ("writing the first keys", .write(round: 0)),
        ("flushing the first keys", .flush),
        ("overwriting and deleting keys", .write(round: 1)),
        ("stopping with SIGTERM", .stop),
        ("restarting after SIGTERM", .start),
        ("reading after SIGTERM", .check(afterRound: 1)),
        ("writing after the restart", .write(round: 2)),
        ("flushing after the restart", .flush),
        ("writing before SIGKILL", .write(round: 3)),
        ("killing with SIGKILL", .kill),
        ("restarting after SIGKILL", .start),
        ("flushing after SIGKILL", .flush),
        ("reading after SIGKILL", .check(afterRound: 3)),
        ("stopping at the end", .stop),
    ]

    /// The conformance suite that supplies the backend, its options, the directory and the seed.
    let suite: ConformanceSuite

    func run() async -> ConformanceVerification.Result {
        let start = ContinuousClock.now
        var outcome: ConformanceOutcome?
        var failure = ""
        do {
            // Run an empty test case first to find out whether the backend is durable, because a backend's capabilities
            // are known for certain only once its store is open.
            let durabilityOutcome = try suite.run(ConformanceCase(RealNodeTestCase.name, needs: .durability) { _ in })
            if durabilityOutcome == .passed {
                let result: Result<Void, any Error>
                do { result = .success(try await runSteps()) } catch { result = .failure(error) }
                suite.deleteStore(in: "\(suite.temporaryFolder)/node")
                try result.get()
            }
            outcome = durabilityOutcome
        } catch let error as ConformanceFailure {
            failure = error.message
        } catch {
            failure = "\(suite.factory.type): \(RealNodeTestCase.name): \(RealNodeTestCase.message(of: error))"
        }
        return ConformanceVerification.Result(
            name: RealNodeTestCase.name, outcome: outcome, failure: failure, figures: ConformanceFigures(),
            duration: ContinuousClock.now - start)
    }

    private var backend: CompareCandidate {
        var options = suite.options
        let library = suite.factory.loadsLibrary ? options.removeValue(forKey: BackendFactory.libraryOption) : nil
        return CompareCandidate(
            name: suite.factory.type, type: suite.factory.type, library: library?.text, options: options)
    }

    private func runSteps() async throws {
        let node = try NodeUnderTest(backend, in: suite.temporaryFolder)
        let workload = NodeWorkload(
            store: try await StoreClient([node.probe.endpoint]).discoveringNodes(), seed: suite.seed)
        for step in RealNodeTestCase.steps {
            do {
                try await perform(step.action, node, workload)
            } catch {
                throw CommandFailure(.error, "\(step.title): \(await killAndDescribeFailure(error, node))")
            }
        }
    }

    private func perform(_ action: Action, _ node: NodeUnderTest, _ workload: NodeWorkload) async throws {
        let probe = node.probe
        switch action {
        case .start: try await node.start()
        case .stop: try await node.stop()
        case .kill: try await node.kill()
        case .flush: try await node.runSupervised { try await probe.waitUntilFlushed() }
        case .write(let round): try await node.runSupervised { try await workload.write(round: round) }
        case .check(let round):
            try await node.runSupervised {
                try await workload.check(afterRound: round)
                try await probe.checkHealth()
            }
        }
    }

    /// Kills the node, and returns the error's message followed by the node's last log lines.
    private func killAndDescribeFailure(_ error: any Error, _ node: NodeUnderTest) async -> String {
        var reason = RealNodeTestCase.message(of: error)
        do {
            // If the node had already exited, report that too. A request can fail before the exit that caused the
            // failure is noticed.
            if let termination = try await node.killAfterFailure(), !reason.hasSuffix(termination.description) {
                reason += "; the node \(termination)"
            }
        } catch {
            reason += "; waiting for the killed node: \(RealNodeTestCase.message(of: error))"
        }
        let lines = node.log.lastLines.map { "\n    \($0)" }
        return reason + (lines.isEmpty ? "\n  the node logged nothing" : "\n  the node's last log lines:")
            + lines.joined()
    }

    private static func message(of error: any Error) -> String { CommandFailure(error)?.message ?? "\(error)" }
}
