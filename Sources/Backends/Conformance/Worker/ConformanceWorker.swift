import Glibc
public import KVProtocols

/// Specifies how to start a worker: a separate process that runs the backend under test. A separate process lets the
/// suite trace the backend's system calls, inject faults and survive the backend's crashes.
///
/// Any executable can be a worker if its `main` begins with `ConformanceWorker.runIfAsked(CommandLine.arguments,
/// factories)`. Usually the worker is the same executable that runs the suite.
public struct ConformanceWorker: Sendable {
    /// The path of the executable.
    public let executable: String
    /// The arguments that precede the worker job's arguments.
    public let arguments: [String]
    /// The time in which the process must reach `runIfAsked`, in seconds.
    package var startTimeoutSeconds: Int32 = 30

    public init(executable: String, arguments: [String] = []) {
        self.executable = executable
        self.arguments = arguments
    }

    /// A worker that runs the current executable; `nil` if that executable's path cannot be determined.
    public static var thisProgram: ConformanceWorker? {
        var buffer = [CChar](repeating: 0, count: 4096)
        let count = readlink("/proc/self/exe", &buffer, buffer.count)
        guard count > 0 else { return nil }
        return ConformanceWorker(
            executable: String(decoding: buffer[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self))
    }

    /// If the arguments describe a worker job, runs the job and exits the process. Otherwise returns. Call this first
    /// in `main`, before any thread is started.
    /// - Parameters:
    ///   - arguments: the command-line arguments, starting with the executable's name.
    ///   - factories: the factories among which the backend under test is looked up by type.
    ///   - prefix: the `arguments` of the `ConformanceWorker`, if it has any.
    public static func runIfAsked(
        _ arguments: [String], _ factories: [BackendFactory], behind prefix: [String] = []
    ) {
        let jobPrefix = prefix + [WorkerJob.subcommand]
        guard arguments.dropFirst().starts(with: jobPrefix) else { return }
        guard let job = WorkerJob(Array(arguments.dropFirst(1 + jobPrefix.count))) else {
            exitWithError("invalid worker arguments")
        }
        guard let factory = factories.first(where: { $0.type == job.backendType }) else {
            exitWithError("this worker has no backend \"\(job.backendType)\"")
        }
        // The alarm must terminate a hung process even if the thread that spawned it had blocked the signal.
        var unblocked = sigset_t()
        sigemptyset(&unblocked)
        sigaddset(&unblocked, SIGALRM)
        pthread_sigmask(SIG_UNBLOCK, &unblocked, nil)
        alarm(job.kind.timeoutSeconds)
        // Signal to the parent process that the worker is ready, and wait until any tracer is attached.
        var byte: UInt8 = 1
        guard write(0, &byte, 1) == 1, read(0, &byte, 1) == 1 else {
            exitWithError("the worker has no connection to its parent process")
        }
        do {
            switch job.kind {
            case .workload: try WorkloadRun(job: job, factory: factory).run()
            case .largestBatch: try LargestBatch.apply(job, factory)
            case .restartAfterKill: try RestartRun(job: job, factory: factory).run()
            case .concurrentReads: try ConcurrentReadRun(job: job, factory: factory).run()
            case .faults: try FaultRun(job, factory).run()
            case .inspection: try InspectionRun(job: job, factory: factory).run()
            case .descriptorLimit: try DescriptorLimitRun(job: job, factory: factory).run()
            }
        } catch {
            ProgressMark.failed("\(error)").write()
        }
        exit(0)
    }

    private static func exitWithError(_ message: String) -> Never {
        let line = Array("\(message)\n".utf8)
        _ = write(2, line, line.count)
        exit(64)
    }
}

/// A progress report that a worker writes, as one line, to `WorkerProcess.markDescriptor`. In a trace, these marks show
/// which step of the worker each system call belongs to.
enum ProgressMark: Equatable {
    /// Written before and after the store is opened.
    case opening, opened
    /// Written before and after the store is closed.
    case closing, closed
    /// Written before the batch with this index is applied. `acknowledged` follows if `apply` returns, and `rejected`
    /// if it throws. A `rejected` with index -1 reports that the store failed to open.
    case applying(Int)
    case acknowledged(Int)
    case rejected(Int, code: String)
    /// Written before and after a round of reads.
    case reading, finishedReading
    /// The reopened store contained the result of applying this many of the workload's operations.
    case recovered(Int)
    /// The backend violated the contract.
    case failed(String)
    /// A count or remark for the report.
    case note(String)
    /// The job is complete.
    case finished

    var text: String {
        switch self {
        case .opening: "opening"
        case .opened: "opened"
        case .closing: "closing"
        case .closed: "closed"
        case .applying(let batch): "begin \(batch)"
        case .acknowledged(let batch): "acknowledged \(batch)"
        case .rejected(let batch, let code): "refused \(batch) \(code)"
        case .reading: "reading"
        case .finishedReading: "read"
        case .recovered(let operations): "shown \(operations)"
        case .failed(let message): "failed \(message.split(separator: "\n").joined(separator: "\u{2}"))"
        case .note(let message): "note \(message)"
        case .finished: "finished"
        }
    }

    init?(_ text: some StringProtocol) {
        let words = text.split(separator: " ", maxSplits: 1)
        let argument = words.count > 1 ? String(words[1]) : ""
        switch words.first.map({ String($0) }) {
        case "opening": self = .opening
        case "opened": self = .opened
        case "closing": self = .closing
        case "closed": self = .closed
        case "reading": self = .reading
        case "read": self = .finishedReading
        case "finished": self = .finished
        case "shown":
            guard let operations = Int(argument) else { return nil }
            self = .recovered(operations)
        case "failed": self = .failed(argument.split(separator: "\u{2}").joined(separator: "\n"))
        case "note": self = .note(argument)
        case "begin":
            guard let batch = Int(argument) else { return nil }
            self = .applying(batch)
        case "acknowledged":
            guard let batch = Int(argument) else { return nil }
            self = .acknowledged(batch)
        case "refused":
            let parts = argument.split(separator: " ")
            guard parts.count == 2, let batch = Int(parts[0]) else { return nil }
            self = .rejected(batch, code: String(parts[1]))
        default: return nil
        }
    }

    /// Writes the mark in one system call, so that a tracer sees it in order with the worker's other calls.
    func write() {
        let bytes = Array((text + "\n").utf8)
        let count = Glibc.write(WorkerProcess.markDescriptor, bytes, bytes.count)
        if count != bytes.count { abort() }
    }
}
