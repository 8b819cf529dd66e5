import KVClient

/// An import of an etcd, Consul or kv export, with its options.
package struct KeyImport {
    package var overwrites = false
    package var isDryRun = false
    package var allowsEmptyInput = false
    /// Whether the internal records of Redis databases are imported like ordinary keys.
    package var treatsRecordsAsKeys = false
    /// The TTL for keys that had an etcd lease. Without it, an input with such keys is rejected.
    package var leaseTTLMilliseconds: UInt64?

    private let file: SnapshotInput
    private let context: TransferContext

    package init(_ file: SnapshotInput, into context: TransferContext) {
        self.file = file
        self.context = context.allowingInternalRecords()
    }

    /// - Parameter recorder: saves the values that the import replaces.
    package func run(recorder: UndoRecorder? = nil) async throws {
        // Send one request without retries first, so that a wrong address fails immediately instead of being retried as
        // if the cluster were down.
        _ = try await context.request(.get, "/whoami")
        try await context.readClusterTime()
        var source: ExportReader = try checkedInput()
        let writer = ImportWriter(
            store: try await context.store.discoveringNodes(), clock: context.clock, overwrites: overwrites,
            isDryRun: isDryRun,
            recorder: recorder)
        let report = ImportReport(isDryRun: isDryRun, to: context.report)
        defer { report.reportTotals() }
        if treatsRecordsAsKeys {
            var input = try await UndoableImport(source, recorder, writer.store)
            try await Importer.run(&input, writer, report)
            source = input.source
        } else {
            var input = try await UndoableImport(
                RedisImportGuard(source, context, report, overwrites: overwrites), recorder, writer.store)
            if !input.source.deferredDatabases.isEmpty { try await recorder?.giveUp(UndoRecorder.redis) }
            try await Importer.run(&input, writer, report)
            for database in input.source.deferredDatabases { try await database.write(context, writer, report) }
            source = input.source.source
        }
        guard allowsEmptyInput || !source.isBlank else {
            throw TransferError(
                .error,
                "\(file.name) is empty; check that the export succeeded, or add --allow-empty if it had no keys")
        }
        try report.requireComplete(ifEmpty: "the input has no entries; check that the export succeeded")
    }

    /// Reads the whole input once, so that nothing is written if any part of it is rejected.
    private func checkedInput() throws -> ExportReader {
        let input = ReplayableInput(file)
        func makeReader() -> ExportReader {
            ExportReader(
                JSONStream(input, inputName: file.name), leaseTTLMilliseconds: leaseTTLMilliseconds,
                clock: context.clock)
        }
        let rejection: String? = makeReader().rejection { context.progress(.reading, $0) }
        context.endProgress()
        if let rejection { throw TransferError(.error, "nothing was imported: \(rejection)") }
        try input.replay()
        return makeReader()
    }
}
