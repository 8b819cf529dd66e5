public import KVProtocols

/// The tests that a backend must pass before a node can rely on it. Works with any test framework, or none:
///
///     let suite = ConformanceSuite(MyBackend.factory)
///     for test in ConformanceSuite.cases { try suite.run(test) }
///
/// Each case gets a separate directory and store, so cases may run in any order and concurrently. However, if the
/// backend's options refer to an external store, such as a table on a database server, that store must be empty, and
/// cases must run one at a time.
public struct ConformanceSuite: Sendable {
    /// All cases. If several fail, fix them in this order.
    public static let cases: [ConformanceCase] =
        basicCases + pointCases + limitCases + scanCases + wipeCases + metadataCases + keyCases + reopenCases
        + errorCases
        + churnCases
        + concurrencyCases + randomCases + corruptionCases + crashCases + faultCases + longCases

    /// The factory that opens the backend under test.
    public let factory: BackendFactory
    /// The backend's options, as in the configuration file.
    public let options: [String: OptionValue]
    /// The directory in which each case creates, and later removes, its own subdirectory.
    public let temporaryFolder: String
    /// The seed for randomized cases. Failures report it, and the same seed repeats the same operations.
    public let seed: UInt64
    /// The hook that corrupts the stored bytes of one record, bypassing the backend. See `ConformanceSuite.init`.
    public let damage: Damage
    /// The program that runs the backend in a separate process (a worker), which the suite kills or injects faults
    /// into.
    public let worker: ConformanceWorker?
    /// Whether to run the cases that take minutes, and to run other cases much more thoroughly.
    public let isLong: Bool
    /// The name suffixes of memory-mapped files that the backend recreates if they are missing or contain garbage.
    /// Writes through a memory map cannot be traced, so the suite cannot simulate a power cut if the backend writes any
    /// other file that way.
    public var rebuildableFiles = ["-shm", "lock.mdb", ".mdb-lock", ".new-lock"]
    /// Called periodically with the current step of a case.
    public var progress: @Sendable (String) -> Void = { _ in }

    /// A hook that flips at least one bit in the stored value of `key`, in the files of `directory`.
    ///
    /// The hook is called while the store is closed. The record is not a tombstone, and its value occurs nowhere else
    /// in the directory.
    public typealias Damage = @Sendable (_ directory: String, _ key: Key, _ value: [UInt8]) throws -> Void

    /// The number of partitions of every store that the suite opens.
    public static let partitions = 8

    /// Creates a suite for one backend.
    /// - Parameters:
    ///   - factory: opens the backend. It is called with an empty directory of mode 0700, or with a directory that the
    ///     backend has used before.
    ///   - options: passed to the backend each time it is opened.
    ///   - temporaryFolder: an existing directory on the file system to test on.
    ///   - seed: for cases that choose operations at random.
    ///   - damage: flips bits of a stored value. The default searches the files for the unencoded value.
    ///   - worker: the program for cases that need a separate process. If `nil`, those cases are skipped.
    ///   - isLong: makes some cases take minutes instead of seconds.
    public init(
        _ factory: BackendFactory, options: [String: OptionValue] = [:], temporaryFolder: String = "/tmp",
        seed: UInt64 = 1, damage: @escaping Damage = StoredBytes.flipBit, worker: ConformanceWorker? = nil,
        isLong: Bool = false
    ) {
        self.factory = factory
        self.options = options
        self.temporaryFolder = temporaryFolder
        self.seed = seed
        self.damage = damage
        self.worker = worker
        self.isLong = isLong
    }

    /// Runs one case on a new store, and removes the store's directory afterwards.
    /// - Returns: `.passed`, or the reason that the case does not apply to this backend.
    /// - Throws: the backend's failure, with the name of the case.
    @discardableResult
    public func run(_ test: ConformanceCase) throws(ConformanceFailure) -> ConformanceOutcome {
        var figures = ConformanceFigures()
        return try run(test, &figures)
    }

    /// Like `run(_:)`, and adds the case's statistics to `figures`, even if the case fails.
    public func run(
        _ test: ConformanceCase, _ figures: inout ConformanceFigures
    ) throws(ConformanceFailure) -> ConformanceOutcome {
        do {
            if test.need == .worker || test.need == .damage, try requireEmptyStore() == .outside {
                return .skipped("the backend keeps its data outside its directory, where the suite cannot cause faults")
            }
            let store = try ConformanceStore(self)
            defer {
                figures.add(store.figures)
                store.discard(removingOnlyDirectory: test.need == .worker || test.need == .damage)
            }
            if let reason = reasonToSkip(test.need, store) { return .skipped(reason) }
            try test.body(store)
            return .passed
        } catch let skip as ConformanceSkip {
            return .skipped(skip.reason)
        } catch let failure as ConformanceFailure {
            throw ConformanceFailure("\(factory.type): \(test.name): \(failure.message)")
        } catch {
            throw ConformanceFailure("\(factory.type): \(test.name): unexpected error: \(error)")
        }
    }

    /// Checks that the configured store is empty, so that the suite may use it.
    /// - Returns: where the store keeps its data, or `nil` if the backend itself fails. See `StoreLocation.detect`.
    @discardableResult
    package func requireEmptyStore() throws(ConformanceFailure) -> StoreLocation? {
        try StoreLocation.detect(factory, options: options, in: temporaryFolder)
    }

    /// Deletes a closed store that the suite has filled. This is necessary if the store's data is outside the
    /// directory. If the deletion fails, the next case reports that the store is not empty.
    package func deleteStore(in directory: String) {
        ConformanceWorker.waitForSpawningWorkers()
        try? factory.open(BackendContext(path: directory, partitions: Self.partitions, options: options)).destroy()
    }

    private func reasonToSkip(_ need: ConformanceCase.Need, _ store: ConformanceStore) -> String? {
        let isDurable = store.backend.capabilities.durable
        return switch need {
        case .durability where !isDurable, .damage where !isDurable, .worker where !isDurable, .time where !isDurable:
            "the backend is not durable"
        case .worker where worker == nil: "no worker is configured to run the backend in a separate process"
        case .time where !isLong: "it takes minutes, and long-running cases are not enabled"
        default: nil
        }
    }
}

/// One requirement, and the code that checks it.
public struct ConformanceCase: Sendable, CustomStringConvertible {
    /// The prerequisite of a case. The case is skipped if the backend or the suite's settings do not meet it.
    public enum Need: Hashable, Sendable {
        /// No prerequisites: every backend must pass.
        case nothing
        /// Requires `capabilities.durable`.
        case durability
        /// The case corrupts stored values. Requires `capabilities.durable`, and values that can be found in the
        /// backend's files.
        case damage
        /// The case runs the backend in a separate process. Requires `capabilities.durable` and the suite's `worker`.
        case worker
        /// The case takes minutes. Requires `capabilities.durable` and the suite's `isLong`.
        case time
    }

    /// A sentence that describes the required behaviour. Unique within the suite.
    public let name: String
    public let need: Need
    /// The test, which throws a `ConformanceFailure` if the store violates the requirement.
    public let body: @Sendable (ConformanceStore) throws -> Void

    /// Creates a custom case, which `ConformanceSuite.run` runs like the built-in cases.
    public init(
        _ name: String, needs need: Need = .nothing, body: @escaping @Sendable (ConformanceStore) throws -> Void
    ) {
        self.name = name
        self.need = need
        self.body = body
    }

    public var description: String { name }
}

/// A backend's violation of the contract.
public struct ConformanceFailure: Error, Hashable, Sendable, CustomStringConvertible {
    /// A human-readable description of the expected and the actual behaviour.
    public let message: String

    public init(_ message: String) { self.message = message }

    public var description: String { message }
}

/// The result of a case that didn't fail.
public enum ConformanceOutcome: Hashable, Sendable {
    case passed
    /// The case was skipped, for this reason.
    case skipped(String)
}

/// Thrown by a running case that cannot test this backend in this environment.
public struct ConformanceSkip: Error, Hashable, Sendable {
    /// A human-readable explanation.
    public let reason: String

    public init(_ reason: String) { self.reason = reason }
}

/// Statistics of the work that a case has done.
public struct ConformanceFigures: Hashable, Sendable {
    /// The number of simulated disk states after a power cut that were opened and checked.
    public var crashStates = 0
    /// The number of system calls into which a fault was injected.
    public var faults = 0
    /// The number of operations that random scripts performed.
    public var operations = 0
    /// The number of times that a store's files were corrupted and then read.
    public var damages = 0

    public init() {}

    public mutating func add(_ other: ConformanceFigures) {
        crashStates += other.crashStates
        faults += other.faults
        operations += other.operations
        damages += other.damages
    }
}
