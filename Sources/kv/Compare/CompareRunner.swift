import ArgumentParser
import Foundation
import KVBackendBench
import KVProtocols
import KVServer
import Synchronization
import UnixSignals

/// Runs the steps of a comparison in child processes, one at a time.
struct CompareRunner: Sendable {
    let backends: [CompareSelection.Backend]
    let plan: ComparePlan
    let data: CompareData
    let directory: CompareDirectory
    private let progress = CompareProgress()

    /// Removes all its files before it returns or throws, also after SIGINT, SIGTERM or SIGHUP.
    func run() async throws -> [CompareRow] {
        // A closed standard error must not end the process before it has cleaned up.
        signal(SIGPIPE, SIG_IGN)
        // nohup ignores SIGHUP, and that has to stay in effect.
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
                    onLeftover: { progress.note("warning: \($0.message): \($0.path) (\($0.cause))") }, measure(in:))
            }
            defer { group.cancelAll() }
            return try await group.next() ?? []
        }
    }

    private func measure(in workspace: String) async throws -> [CompareRow] {
        var rows = try backends.map { CompareRow(try $0.candidate) }
        do {
            try data.write(to: "\(workspace)/data")
            for index in backends.indices {
                try FileManager.default.createDirectory(
                    atPath: "\(workspace)/\(index)", withIntermediateDirectories: false,
                    attributes: [.posixPermissions: 0o700])
            }
        } catch {
            throw CommandFailure(.error, "cannot write to \(workspace): \(error.localizedDescription)")
        }
        for index in backends.indices { _ = try await run(.probe, index, in: workspace) { _ in } }
        let phases: [(title: String, steps: [CompareStep])] = [
            ("loading \(data.summary)", [.load]),
            ("measuring reads and writes in \(plan.rounds) rounds", (0..<plan.rounds).map(CompareStep.round)),
            ("deleting keys", [.delete]),
        ]
        for (number, phase) in phases.enumerated() {
            progress.note("[\(number + 1)/\(phases.count)] \(phase.title)")
            let total = Double(phase.steps.count * backends.count)
            for (round, step) in phase.steps.enumerated() {
                for turn in backends.indices {
                    // Each round starts with another backend, so that none always runs first.
                    let index = (round + turn) % backends.count
                    let done = Double(round * backends.count + turn)
                    let figures = try await run(step, index, in: workspace) { share in
                        progress.show(backends[index].name, share: (done + share) / total)
                    }
                    rows[index].add(figures)
                }
            }
        }
        return rows
    }

    private func run(
        _ step: CompareStep, _ index: Int, in workspace: String, onProgress: @escaping @Sendable (Double) -> Void
    ) async throws -> CompareFigures {
        try Task.checkCancellation()
        onProgress(0)
        let job = CompareWorker.Job(
            backend: backends[index], step: step, plan: plan, dataFile: "\(workspace)/data",
            directory: "\(workspace)/\(index)")
        let outcome = Outcome()
        // This path still names the running binary if an upgrade replaces the file.
        let child = try ChildProcess(executable: "/proc/self/exe", arguments: CompareWorker.arguments(for: job)) {
            line in
            switch CompareWorker.message(in: line) {
            case .progress(let share): onProgress(share)
            case .finished(let figures): outcome.state.locked { $0.figures = figures }
            case .failed(let message): outcome.state.locked { $0.failure = message }
            case nil: if !line.isEmpty { outcome.state.locked { $0.lastLine = String(line.prefix(500)) } }
            }
        }
        let ending = await withTaskCancellationHandler {
            await child.ending
        } onCancel: {
            child.destroy()
        }
        try Task.checkCancellation()
        let state = outcome.state.locked { $0 }
        if let figures = state.figures, ending == .status(0) { return figures }
        let reason = state.failure ?? "its process \(ending)" + (state.lastLine.map { ": \($0)" } ?? "")
        throw CommandFailure(.error, "cannot measure \(backends[index].name): \(reason)")
    }

    /// What a child has reported.
    private final class Outcome: Sendable {
        let state = Mutex<(figures: CompareFigures?, failure: String?, lastLine: String?)>((nil, nil, nil))
    }
}

/// A line per phase on standard error, and a bar if that is a terminal. For any thread.
private final class CompareProgress: Sendable {
    private let bar = Mutex(ProgressBar())

    func show(_ name: String, share: Double) { bar.locked { $0.show(name, share: share) } }

    func note(_ text: String) {
        bar.locked { bar in
            bar.end()
            Output.note(text)
        }
    }

    func end() { bar.locked { $0.end() } }
}
