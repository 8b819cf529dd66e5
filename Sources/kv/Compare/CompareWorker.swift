import FoundationEssentials
import Glibc
import KVBackendBench
import KVBackends
import KVConformance
import KVProtocols
import KVServer

/// The child process that runs one step of `kv backend compare` and reports on standard output.
enum CompareWorker {
    enum Work: Codable {
        case measure(CompareStep)
        case checkDurability
        /// Checks that a plugin can be measured, and finds its secret options.
        case inspect
    }

    struct Job: Codable {
        let backend: CompareSelection.Backend
        let work: Work
        let plan: ComparePlan
        let dataFile: String
        let directory: String
    }

    enum Message: Codable {
        /// The completed part of the step, from 0 to 1.
        case progress(Double)
        /// The result of `Work.measure`.
        case finished(CompareMetrics)
        /// The result of `Work.checkDurability`.
        case checked(CompareDurability)
        /// The result of `Work.inspect`: the names of the plugin's secret options.
        case inspected(secrets: Set<String>)
        case failed(String)
    }

    /// The timeout for inspecting a plugin. If the plugin hangs for this long, SIGALRM terminates the process.
    static let inspectionTimeoutSeconds: UInt32 = 60

    private static let workerFlag = "--backend-compare-worker"
    /// The prefix of each message line, which distinguishes the messages from anything that a plugin prints.
    private static let messagePrefix = "kv-compare:"

    static func arguments(for job: Job) throws -> [String] {
        [workerFlag, String(decoding: try JSONEncoder().encode(job), as: UTF8.self)]
    }

    /// Parses a line of the child's output. Returns `nil` if it is not a message.
    static func message(in line: Substring) -> Message? {
        guard line.hasPrefix(messagePrefix) else { return nil }
        return try? JSONDecoder().decode(Message.self, from: Data(line.dropFirst(messagePrefix.count).utf8))
    }

    /// If `arguments` contain a job, runs the job and exits the process. Otherwise does nothing.
    static func runIfAsked(_ arguments: [String]) {
        guard arguments.count == 3, arguments[1] == workerFlag else { return }
        do {
            try ParentWatch.start()
            send(try run(JSONDecoder().decode(Job.self, from: Data(arguments[2].utf8))))
            exit(0)
        } catch {
            send(.failed(CommandFailure(error)?.message ?? "\(error)"))
            // Skip the exit handlers. The store may still be open, which a plugin's handlers may not expect.
            _exit(1)
        }
    }

    private static func run(_ job: Job) throws -> Message {
        // Give the backend the same limit on open files as in a node.
        ProcessLimits.prepare()
        let candidate = try job.backend.candidate
        var options: [String: OptionValue] = candidate.options
        options[BackendFactory.libraryOption] = candidate.library.map(OptionValue.string)
        if case .inspect = job.work {
            alarm(inspectionTimeoutSeconds)
            let factory: BackendFactory = try BackendRegistry.factory(type: candidate.type)
            try StoreLocation.requireMeasurable(factory, options: options, in: job.directory)
            return .inspected(secrets: factory.secretNames(among: options))
        }
        guard case .measure(let step) = job.work else {
            return .checked(try DurabilityCheck.run(candidate, in: job.directory))
        }
        let factory = BackendFactory(type: candidate.name, summary: "") { [options] context throws(StorageError) in
            var context = context
            context.options = options
            return try BackendRegistry.open(type: candidate.type, context)
        }
        let data = try CompareData(contentsOf: job.dataFile)
        let store = CompareStore(factory, path: job.directory, plan: job.plan, data: data)
        return .finished(try store.run(step) { send(.progress($0)) })
    }

    private static func send(_ message: Message) {
        do {
            Terminal.print("\n" + messagePrefix + String(decoding: try JSONEncoder().encode(message), as: UTF8.self))
        } catch {
            Terminal.printError("cannot encode a result: \(error)")
        }
    }
}
