import ArgumentParser
import FoundationEssentials
import Glibc
import KVBackendBench
import KVEssentials
import KVProtocols
import KVServer
import Synchronization
import UnixSignals

/// Runs the steps of `kv backend compare` in child processes, one at a time.
struct CompareRunner: Sendable {
    let backends: [CompareSelection.Backend]
    let plan: ComparePlan
    let data: CompareData
    let directory: CompareDirectory
    private let progress = CompareProgress()

    /// Runs the comparison. Removes all temporary files before it returns or throws, even after SIGINT, SIGTERM or
    /// SIGHUP.
    func run() async throws -> [CompareRow] {
        // A closed standard error must not terminate the process before it has cleaned up.
        signal(SIGPIPE, SIG_IGN)
        // Under nohup, SIGHUP is ignored, and must stay ignored. `signal` returns the previous handler.
        let ignoresHangUp = unsafeBitCast(signal(SIGHUP, SIG_IGN), to: Int.self) == unsafeBitCast(SIG_IGN, to: Int.self)
        let signals = await UnixSignalsSequence(trapping: [.sigint, .sigterm] + (ignoresHangUp ? [] : [.sighup]))
        defer { progress.end() }
        return try await withThrowingTaskGroup(of: [CompareRow].self) { group in
            group.addTask {
                for await signal in signals {
                    progress.note("interrupted; removing the temporary files")
                    throw ExitCode(128 + signal.rawValue)
                }
                throw CancellationError()
            }
            group.addTask {
                try await directory.withWorkspace(
                    onCleanupFailure: { progress.note("warning: \($0.message): \($0.path) (\($0.cause))") },
                    measure(in:))
            }
            defer { group.cancelAll() }
            return try await group.next() ?? []
        }
    }

    /// Creates the test data and a directory for each backend, and checks that each plugin is durable. Rejects bad
    /// libraries and options before the long measurements start.
    /// - Returns: one result row per backend, without measurements yet.
    private func prepare(in workspace: String) async throws -> [CompareRow] {
        var rows = try backends.map { CompareRow(try $0.candidate) }
        do {
            try data.write(to: "\(workspace)/data")
            for index in backends.indices {
                try FileManager.default.createDirectory(
                    atPath: "\(workspace)/\(index)", withIntermediateDirectories: false,
                    attributes: [.posixPermissions: 0o700])
            }
        } catch {
            throw CommandFailure(.error, "cannot write to \(workspace): \(error.reason)")
        }
        for index in backends.indices {
            if backends[index].library != nil {
                let secretOptionNames: Set<String> = try await inspectPlugin(index, in: workspace)
                rows[index].candidate.options = rows[index].candidate.options.masking(secretOptionNames)
                rows[index].durability = try await checkDurability(index, in: workspace)
            }
            guard rows[index].durability != .notDurable else {
                rows[index].failure = "the comparison restarts each backend, which would lose its data"
                continue
            }
            let outcome = try await runChild(.measure(.probe), index, in: workspace) { _ in }
            if outcome.metrics == nil { throw failure(index, outcome) }
        }
        return rows
    }

    /// Checks that a plugin can be measured, and returns the names of its secret options.
    private func inspectPlugin(_ backendIndex: Int, in workspace: String) async throws -> Set<String> {
        let outcome = try await runChild(.inspect, backendIndex, in: workspace) { _ in }
        guard outcome.termination != .signal(SIGALRM) else {
            throw CommandFailure(
                .error,
                "cannot measure \(backends[backendIndex].name): it did not open a new store and write to it within "
                    + "\(CompareWorker.inspectionTimeoutSeconds) s; check its options, and any server that it uses")
        }
        switch outcome.result {
        case .inspected(let secretOptionNames): return secretOptionNames
        case .failed: throw failure(backendIndex, outcome)
        // The plugin has crashed, so treat all its options as secret. The durability check, which runs next, reports
        // the crash without aborting the comparison.
        default: return Set(try backends[backendIndex].candidate.options.keys)
        }
    }

    private func checkDurability(_ backendIndex: Int, in workspace: String) async throws -> CompareDurability {
        progress.note("checking that \(backends[backendIndex].name) is durable")
        let outcome = try await runChild(.checkDurability, backendIndex, in: workspace) { _ in }
        if outcome.termination == .signal(SIGALRM) {
            return .notChecked("it timed out after \(DurabilityCheck.timeoutSeconds) s")
        }
        return outcome.durability ?? .failed(outcome.failureReason)
    }

    private func measure(in workspace: String) async throws -> [CompareRow] {
        var rows = try await prepare(in: workspace)
        let phases: [(title: String, steps: [CompareStep])] = [
            ("loading \(data.summary)", [.load]),
            ("measuring reads and writes in \(plan.rounds) rounds", (0..<plan.rounds).map(CompareStep.round)),
            ("deleting keys", [.delete]),
        ]
        let phaseCount = phases.count + 1
        for (number, phase) in phases.enumerated() {
            progress.note("[\(number + 1)/\(phaseCount)] \(phase.title)")
            let total = Double(phase.steps.count * backends.count)
            for (round, step) in phase.steps.enumerated() {
                for turn in backends.indices {
                    // Each round starts with a different backend, so that no backend always runs first.
                    let index = (round + turn) % backends.count
                    guard rows[index].failure == nil else { continue }
                    let completedSteps = Double(round * backends.count + turn)
                    let outcome = try await runChild(.measure(step), index, in: workspace) { fraction in
                        progress.show(backends[index].name, fraction: (completedSteps + fraction) / total)
                    }
                    if let metrics = outcome.metrics {
                        rows[index].add(metrics)
                    } else if rows[index].durability.isKnownDurable {
                        throw failure(index, outcome)
                    } else {
                        // A backend that is not known to be durable is never recommended, so record its failure and
                        // continue with the other backends.
                        (rows[index].samples, rows[index].failure) = ([:], outcome.failureReason)
                    }
                }
            }
        }
        progress.note("[\(phaseCount)/\(phaseCount)] measuring a cluster on each durable backend")
        let ranked = rows.indices.filter { rows[$0].durability.isKnownDurable }
        // The rows' candidates cannot configure a node, because their secret options are masked.
        let rates = try await ClusterRounds(plan: plan, workload: ClusterWorkload(data, plan), progress: progress)
            .measure(ranked.map { try backends[$0].candidate }, in: workspace)
        for (index, rates) in zip(ranked, rates) { rows[index].samples[.cluster] = rates }
        return rows
    }

    private func failure(_ backendIndex: Int, _ outcome: ChildOutcome) -> CommandFailure {
        CommandFailure(.error, "cannot measure \(backends[backendIndex].name): \(outcome.failureReason)")
    }

    private func runChild(
        _ work: CompareWorker.Work, _ backendIndex: Int, in workspace: String,
        onProgress: @escaping @Sendable (Double) -> Void
    ) async throws -> ChildOutcome {
        try Task.checkCancellation()
        onProgress(0)
        // Only measurements run in the backend's own directory. The durability check creates subdirectories, which a
        // crash would otherwise leave in the directory of the measured store.
        let directory = if case .measure = work { "\(workspace)/\(backendIndex)" } else { workspace }
        let job = CompareWorker.Job(
            backend: backends[backendIndex], work: work, plan: plan, dataFile: "\(workspace)/data", directory: directory
        )
        let childOutput = ChildOutput()
        // `/proc/self/exe` still names the running binary after an upgrade has replaced its file.
        let child = try ChildProcess(executable: "/proc/self/exe", arguments: CompareWorker.arguments(for: job)) {
            line in
            switch CompareWorker.message(in: line) {
            case .progress(let fraction): onProgress(fraction)
            case .some(let message): childOutput.state.locked { $0.result = message }
            case nil: if !line.isEmpty { childOutput.state.locked { $0.lastLine = String(line.prefix(500)) } }
            }
        }
        let termination = await withTaskCancellationHandler {
            await child.termination
        } onCancel: {
            child.send(SIGKILL)
        }
        try Task.checkCancellation()
        let state = childOutput.state.locked { $0 }
        return ChildOutcome(termination: termination, result: state.result, lastLine: state.lastLine)
    }

    /// The result message of a running child process, and the last line of its other output.
    private final class ChildOutput: Sendable {
        let state = Mutex<(result: CompareWorker.Message?, lastLine: String?)>((nil, nil))
    }

    /// How a child process exited and what it reported. Its metrics or durability result count only if it exited
    /// cleanly.
    private struct ChildOutcome {
        let termination: ChildProcess.Termination
        let result: CompareWorker.Message?
        let lastLine: String?

        var metrics: CompareMetrics? {
            if termination == .status(0), case .finished(let metrics) = result { metrics } else { nil }
        }

        var durability: CompareDurability? {
            if termination == .status(0), case .checked(let durability) = result { durability } else { nil }
        }

        /// A description of the failure, for use when there is no valid result.
        var failureReason: String {
            if case .failed(let message) = result { return message }
            return "its process \(termination)" + (lastLine.map { ": \($0)" } ?? "")
        }
    }
}
