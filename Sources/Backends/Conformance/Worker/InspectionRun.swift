import KVProtocols

/// Checks that a backend returns no wrong data from corrupt files: opens the store that a workload filled, and reads
/// everything. Runs in the worker process, because corrupt files may crash a backend.
struct InspectionRun {
    let job: WorkerJob
    let factory: BackendFactory

    /// Throws if the backend returns a wrong record, or lacks a record although newer records are present.
    func run() throws {
        defer { ProgressMark.finished.write() }
        let workload = Workload(seed: job.seed, isLong: job.isLong)
        let backend: any StorageBackend
        do {
            backend = try job.open(factory)
        } catch {
            guard !error.message.isEmpty else {
                throw ConformanceFailure("the store failed to open without an error message")
            }
            return ProgressMark.note("rejected: \(error.code.rawValue)").write()
        }
        var found: [Key: Record?] = [:]
        var errorCount = 0
        for key in workload.keys {
            do {
                found[key] = .some(try backend.read(key.partition, key))
            } catch {
                errorCount += 1
            }
        }
        try checkScans(backend, found, &errorCount)
        try checkAgainstHistory(found, workload)
        try backend.close()
        ProgressMark.note(errorCount == 0 ? "intact" : "\(errorCount) errors").write()
    }

    /// Checks that the readable records match a single point in the workload's history. That point is the end of the
    /// workload, or an earlier point if the backend's log lost its tail.
    private func checkAgainstHistory(_ found: [Key: Record?], _ workload: Workload) throws {
        var differenceFromFinalState = ""
        var state = ReferenceState()
        var history = [state]
        for operation in workload.batches.joined() {
            state.apply(operation)
            history.append(state)
        }
        for pastState in history.reversed() {
            guard let key = found.first(where: { $0.value != pastState.records[$0.key] })?.key else { return }
            if differenceFromFinalState.isEmpty {
                differenceFromFinalState =
                    "\(OperationText.quoted(key)) has \(ReferenceState.describe(found[key] ?? nil)) instead of "
                    + ReferenceState.describe(pastState.records[key])
            }
        }
        throw ConformanceFailure(
            "these records match no state in the store's history; last difference: \(differenceFromFinalState)")
    }

    /// Checks that scans return only intact records that agree with the point reads in `found`. Errors and unreadable
    /// records are acceptable, and are only counted.
    private func checkScans(
        _ backend: any StorageBackend, _ found: [Key: Record?], _ errorCount: inout Int
    ) throws {
        for number in 0..<ConformanceSuite.partitions {
            var request = ScanRequest(partition: PartitionID(UInt16(number)), limit: 50)
            while true {
                let page: ScanPage
                do {
                    page = try backend.scan(request)
                } catch {
                    errorCount += 1
                    break
                }
                for entry in page.entries {
                    guard let record = entry.record else {
                        errorCount += 1
                        continue
                    }
                    guard record.isIntact(for: entry.key), found[entry.key].map({ $0 == record }) ?? true else {
                        throw ConformanceFailure(
                            "a scan returned a wrong record for \(OperationText.quoted(entry.key))")
                    }
                }
                guard !page.isLast, let last = page.entries.last, request.after.map({ $0 < last.key }) ?? true else {
                    break
                }
                request.after = last.key
            }
        }
    }
}
