import KVProtocols

/// A task for a worker, which is a child process that runs the backend under test. The task is passed as command-line
/// arguments.
struct WorkerJob {
    enum Kind: String {
        /// Applies the batches of a workload, and writes a mark (a progress message) for each acknowledged batch.
        case workload
        /// Applies the largest batch that a node sends.
        case largestBatch
        /// Opens the files of a killed worker, reads them, and applies one more batch.
        case restartAfterKill = "secondLife"
        /// Reads continuously on one thread while another thread applies the batches.
        case concurrentReads = "readers"
        /// Like `workload`, but expects errors and checks how the backend handles them.
        case faults
        /// Opens an existing store whose files may be corrupt, and compares its content with the workload.
        case inspection
        /// Runs with too few file descriptors.
        case descriptorLimit = "descriptors"

        /// The timeout after which a worker is considered hung and is terminated. For `concurrentReads`, it applies to
        /// each round of reads.
        var timeoutSeconds: UInt32 { self == .concurrentReads ? 30 : 300 }
    }

    /// The first argument, which identifies a worker's command line.
    static let subcommand = "kv-conformance-worker"
    var kind: Kind
    var backendType: String
    var directory: String
    var seed: UInt64
    /// Whether the workload includes many additional random batches.
    var isLong = false
    var options: [String: OptionValue] = [:]

    var arguments: [String] {
        [WorkerJob.subcommand, kind.rawValue, backendType, directory, String(seed), isLong ? "long" : "short"]
            + options.sorted { $0.key < $1.key }.map { "\($0.key)=\(WorkerJob.encode($0.value))" }
    }

    /// Parses a job from the command line.
    /// - Parameter arguments: the arguments after `WorkerJob.subcommand`.
    init?(_ arguments: [String]) {
        guard arguments.count >= 5, let kind = Kind(rawValue: arguments[0]), let seed = UInt64(arguments[3]) else {
            return nil
        }
        self.init(
            kind: kind, backendType: arguments[1], directory: arguments[2], seed: seed, isLong: arguments[4] == "long")
        for argument in arguments[5...] {
            let parts = argument.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard parts.count == 2, let value = WorkerJob.decode(parts[1]) else { return nil }
            options[String(parts[0])] = value
        }
    }

    init(
        kind: Kind, backendType: String, directory: String, seed: UInt64, isLong: Bool,
        options: [String: OptionValue] = [:]
    ) {
        self.kind = kind
        self.backendType = backendType
        self.directory = directory
        self.seed = seed
        self.isLong = isLong
        self.options = options
    }

    /// Runs in the worker: opens the backend in `directory`, and writes a mark before and after.
    func open(_ factory: BackendFactory) throws(StorageError) -> any StorageBackend {
        ProgressMark.opening.write()
        let backend = try factory.open(
            BackendContext(path: directory, partitions: ConformanceSuite.partitions, options: options))
        ProgressMark.opened.write()
        return backend
    }

    /// Encodes an option's value as a letter for its type, followed by the value as text.
    private static func encode(_ value: OptionValue) -> String {
        switch value {
        case .string(let text): "s\(text)"
        case .integer(let number): "i\(number)"
        case .number(let number): "n\(number)"
        case .boolean(let flag): "b\(flag)"
        }
    }

    private static func decode(_ text: Substring) -> OptionValue? {
        let payload = text.dropFirst()
        return switch text.first {
        case "s": .string(String(payload))
        case "i": Int64(payload).map(OptionValue.integer)
        case "n": Double(payload).map(OptionValue.number)
        case "b": Bool(String(payload)).map(OptionValue.boolean)
        default: nil
        }
    }
}

extension ConformanceSuite {
    /// Creates a worker job for the backend under test.
    func job(_ kind: WorkerJob.Kind, in directory: String, isLong: Bool = false) -> WorkerJob {
        WorkerJob(
            kind: kind, backendType: factory.type, directory: directory, seed: seed, isLong: isLong, options: options)
    }
}
