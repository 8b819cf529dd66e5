import KVProtocols

/// Runs in the worker process: applies a workload while the suite, which traces the worker's system calls, injects
/// faults. Checks these rules:
///
/// - After a batch is rejected, the store contains all earlier batches. It may also contain a prefix of the rejected
///   batch (all of it or nothing, if batches are atomic). A retry of the batch succeeds once the fault has cleared.
/// - A poisoned backend (one that has failed with `.poisoned`) rejects every call until it is reopened.
/// - Reads return correct data or throw.
///
/// The worker reports its progress in messages called marks. The suite uses the marks to check that each fault produced
/// a permitted error code.
struct FaultRun {
    private let job: WorkerJob
    private let factory: BackendFactory
    private let workload: Workload
    private let keys: [Key]

    init(_ job: WorkerJob, _ factory: BackendFactory) {
        self.job = job
        self.factory = factory
        workload = Workload(seed: job.seed, isLong: job.isLong)
        keys = workload.keys
    }

    func run() throws {
        var backend = try open()
        var state = ReferenceState()
        for (number, batch) in workload.batches.enumerated() {
            if workload.reopenPoints.contains(number) {
                try close(backend)
                backend = try open()
            }
            for attempt in 1... {
                let states = Workload.states(of: batch, after: state)
                if let error = try apply(number, batch, backend) {
                    backend = try checkAfterRejection(backend, error.code, states, "batch \(number)")
                    guard attempt < 3 else {
                        throw ConformanceFailure(
                            Mistake.permanentError.explaining(
                                "batch \(number) is still rejected after the fault was removed: \(error)"))
                    }
                    continue
                }
                state = states[states.count - 1]
                break
            }
            // Reads are slow under a tracer, so they run only after every fourth batch. Later reads still detect any
            // wrong data that was stored.
            if number % 4 == 3 { try read(backend, expecting: [state], "after batch \(number)") }
        }
        try close(backend)
        backend = try open()
        try expectContent(backend, [state], "after all batches and reopening")
        try close(backend)
        ProgressMark.finished.write()
    }

    /// Applies one batch, and writes marks before and after.
    /// - Returns: the error if the batch was rejected, or `nil` if it was acknowledged.
    private func apply(
        _ number: Int, _ batch: [StorageOperation], _ backend: any StorageBackend
    ) throws -> StorageError? {
        ProgressMark.applying(number).write()
        do {
            try backend.apply(batch)
            ProgressMark.acknowledged(number).write()
            return nil
        } catch {
            ProgressMark.rejected(number, code: error.code.rawValue).write()
            ProgressMark.note("batch \(number): \(error)").write()
            return error
        }
    }

    /// Checks the store after a rejected batch, once the fault has cleared. The store's content must be one of
    /// `states`. A poisoned store is reopened first.
    /// - Returns: the backend to continue with, which is a new instance if the store was reopened.
    private func checkAfterRejection(
        _ backend: any StorageBackend, _ code: StorageError.Code, _ states: [ReferenceState], _ context: String
    ) throws -> any StorageBackend {
        let allowed = backend.capabilities.atomicBatches ? [states[0], states[states.count - 1]] : states
        if try isPoisoned(backend, context) {
            try close(backend)
            let backend = try open()
            try expectContent(backend, allowed, "\(context) was rejected, and the poisoned store was reopened:")
            return backend
        }
        guard code != .poisoned else {
            throw ConformanceFailure(
                "\(context) was rejected as poisoned, but the store then accepted calls without reopening")
        }
        try expectContent(backend, allowed, "\(context) was rejected:")
        return backend
    }

    /// Whether the backend is poisoned. Throws if it rejects some calls as poisoned but not others.
    private func isPoisoned(_ backend: any StorageBackend, _ context: String) throws -> Bool {
        let key = keys[0]
        let calls: [(String, () throws(StorageError) -> Void)] = [
            ("read", { () throws(StorageError) in _ = try backend.read(key.partition, key) }),
            ("version", { () throws(StorageError) in _ = try backend.version(key.partition, key) }),
            (
                "scan",
                { () throws(StorageError) in
                    _ = try backend.scan(ScanRequest(partition: key.partition, limit: 10))
                }
            ),
            ("metadata", { () throws(StorageError) in _ = try backend.metadata(.node, Workload.metadataNames[0]) }),
            ("statistics", { () throws(StorageError) in _ = try backend.statistics() }),
            ("apply", { () throws(StorageError) in try backend.apply([.purge(key.partition, key)]) }),
        ]
        var poisoned: [String] = []
        for (name, call) in calls.dropLast() {
            do throws(StorageError) {
                try call()
            } catch {
                if error.code == .poisoned { poisoned.append(name) }
            }
        }
        if poisoned.isEmpty { return false }
        do throws(StorageError) {
            try calls[calls.count - 1].1()
        } catch {
            if error.code == .poisoned { poisoned.append("apply") }
        }
        let unpoisoned = calls.map(\.0).filter { !poisoned.contains($0) }
        guard unpoisoned.isEmpty else {
            throw ConformanceFailure(
                "\(context): the store is poisoned for \(poisoned.joined(separator: ", ")) but not for "
                    + unpoisoned.joined(separator: ", "))
        }
        return true
    }

    // MARK: Steps that may fail once

    /// Opens the store. Opening may throw during a fault, but a retry must succeed.
    private func open() throws -> any StorageBackend {
        for attempt in 1... {
            do {
                return try job.open(factory)
            } catch {
                ProgressMark.rejected(-1, code: error.code.rawValue).write()
                ProgressMark.note("open: \(error)").write()
                if attempt == 3 { throw ConformanceFailure("the store can no longer be opened: \(error)") }
            }
        }
        throw ConformanceFailure("unreachable")
    }

    private func close(_ backend: any StorageBackend) throws {
        ProgressMark.closing.write()
        do {
            try backend.close()
        } catch {
            ProgressMark.note("close: \(error)").write()
        }
        ProgressMark.closed.write()
    }

    /// Reads while faults may be injected. Errors are acceptable, but wrong results are not. After an error, reads
    /// again without faults.
    private func read(_ backend: any StorageBackend, expecting states: [ReferenceState], _ context: String) throws {
        ProgressMark.reading.write()
        do {
            try expectContent(backend, states, context)
        } catch let error as StorageError {
            ProgressMark.note("\(context): \(error)").write()
            ProgressMark.finishedReading.write()
            return try expectContent(backend, states, "\(context), read again")
        }
        ProgressMark.finishedReading.write()
    }

    private func expectContent(_ backend: any StorageBackend, _ states: [ReferenceState], _ context: String) throws {
        let found = try ReferenceState(reading: backend, keys: keys, metadataNames: Workload.metadataNames)
        if states.contains(found) { return }
        let difference = states.last.flatMap { found.difference(from: $0) } ?? "a different state"
        throw ConformanceFailure("\(context) \(difference)\(states.count > 1 ? " (and is not an allowed state)" : "")")
    }
}
