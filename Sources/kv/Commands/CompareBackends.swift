import ArgumentParser
import FoundationEssentials
import Glibc
import KVBackendBench
import KVProtocols
import KVServer
import KVSnapshot
import SystemPackage

/// `kv backend compare`
struct CompareBackends: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "compare", abstract: "Measure the storage backends on this machine and recommend one.",
        discussion: """
            Every backend stores the same data in a temporary directory under --path, which is removed afterwards. \
            Use the disk that will hold your data, on an otherwise idle machine. The default run takes two to \
            three minutes.

            The recommended backend is the one on which a temporary cluster of three nodes serves the workload \
            fastest, or lmdb if it ties for that. The workload includes new keys and listings, and is that of \
            `kv bench cluster --mix reads-90` by default. The report also has the results of each backend without a \
            node, and the configuration to paste. \
            Differences within the noise are reported as ties. -o raw prints only the recommended backend's name.

            A plugin must first pass a durability check, which simulates power cuts and needs permission to use \
            ptrace. If it fails or the check cannot run, the plugin is marked with * and is not ranked or \
            recommended. `kv backend verify` runs all checks. Exits with status 1 if no backend can be recommended.
            """)

    @Option(help: ArgumentHelp("A directory on the disk to test.", valueName: "dir"), completion: .directory)
    var path = "."

    @Option(help: "Comma-separated backends. Defaults to all durable backends that are installed.")
    var backends: String?

    @Option(
        help: ArgumentHelp(
            "Also compare the backend in this shared library. libkv_page.so is named page. Can be repeated.",
            valueName: "library"), completion: .file())
    var plugin: [String] = []

    @Option(
        help: ArgumentHelp(
            "A backend option, such as lmdb.map_bytes=4GiB. Can be repeated.", valueName: "backend.name=value"))
    var option: [String] = []

    @Option(
        help: "Comma-separated value sizes of up to 16MiB, each for an equal share of the keys. Defaults to 100,1KiB.")
    var sizes: String?

    @Option(
        help: ArgumentHelp(
            "Sample up to 128 MiB of real keys and values from this snapshot, or - for standard input.",
            valueName: "snapshot"), completion: .file())
    var from: String?

    @Option(help: "The number of keys, up to 5000000. Defaults to 20000, or as many as fit in 128 MiB.")
    var keys: Int?

    @Option(
        help: ArgumentHelp("The share of reads in the workload that decides the recommendation.", valueName: "percent"))
    var reads = "\(ComparePlan().readPercent)%"

    @Option(help: "The number of rounds, from 3 to 99.")
    var rounds = ComparePlan().rounds

    @Option(
        help: .duration(
            "How long reads are timed per backend and round. Its cluster is measured for 15 times as long, up to 60s. "
                + "Defaults to 300ms."))
    var duration: DurationArgument<Seconds>?

    @Option(help: ArgumentHelp("Write a report with bar charts to this file.", valueName: "file"), completion: .file())
    var html: String?

    @Option(
        help: ArgumentHelp("Write the bar charts to this file as an image.", valueName: "file"), completion: .file())
    var svg: String?

    @OptionGroup var output: OutputOptions

    func run() async throws {
        guard from == nil || sizes == nil else { throw ValidationError("specify either --from or --sizes, not both") }
        let plan = try plan()
        let selected = try CompareSelection.backends(types: backends, plugins: plugin, options: option)
        let directory = try CompareDirectory(path)
        for file in [html, svg].compactMap(\.self) { try CompareBackends.checkWritable(file) }
        let data: CompareData
        do {
            data = try from.map(sampleSnapshot) ?? generateData()
        } catch let error as SnapshotError {
            throw CommandFailure(.error, "cannot read \(from == "-" ? "standard input" : from ?? ""): \(error)")
        }
        try directory.checkSpace(for: data, selected.map { try $0.candidate }, plan)
        var warnings = [Build.benchmarkWarning, directory.warning].compactMap(\.self)
        if data.keyCount < CompareData.minimumReliableKeyCount {
            warnings.append("with only \(counted(data.keyCount, "key")), fixed overhead distorts the results")
        }
        if plan.clusterSeconds < ComparePlan().clusterSeconds {
            warnings.append("with a --duration below the default, write buffers can hide a slow backend")
        }
        for warning in warnings { Output.note("warning: \(warning)") }

        let rows = try await CompareRunner(backends: selected, plan: plan, data: data, directory: directory).run()
        guard
            let report = CompareReport(
                plan: plan, data: data, rows: rows, machine: directory.machineDescription, warnings: warnings)
        else { throw CommandFailure(.error, "no backend was measured") }
        for warning in report.warnings.dropFirst(warnings.count) { Output.note("warning: \(warning)") }
        try show(report)
        if report.recommendedBackend == nil {
            throw CommandFailure(.error, "cannot recommend a backend: none is known to be durable")
        }
    }

    private func show(_ report: CompareReport) throws {
        // The text format already includes these notes below its table.
        if output.output == .json || output.output == .raw {
            for note in report.exclusionNotes { Output.note("warning: \(note)") }
        }
        switch output.output {
        case .json: Terminal.write(Output.json(Array(try report.json())))
        case .raw: if let choice = report.recommendedBackend { Output.line(choice.name) }
        case .table, nil: Terminal.write(Array(report.text.utf8))
        }
        if let html { try Bench.write(Data(report.html.utf8), to: html) }
        if let svg { try Bench.write(Data(report.svg.utf8), to: svg) }
    }

    private func plan() throws -> ComparePlan {
        guard let percent = Int(reads.hasSuffix("%") ? reads.dropLast() : reads[...]) else {
            throw ValidationError("--reads expects a whole percentage such as 90 or 90%, not \"\(reads)\"")
        }
        var plan = ComparePlan()
        (plan.readPercent, plan.rounds) = (percent, rounds)
        plan.readSeconds = duration?.seconds ?? plan.readSeconds
        try CompareBackends.withUsageErrors { () throws(StorageError) in try plan.validate() }
        return plan
    }

    private func generateData() throws -> CompareData {
        let sizes = try ByteSize.parseList(sizes ?? "100,1KiB", option: "--sizes")
        return try CompareBackends.withUsageErrors { () throws(StorageError) in
            try CompareData(sizes: sizes, keys: keys)
        }
    }

    private func sampleSnapshot(_ file: String) throws -> CompareData {
        var sampler = try CompareBackends.withUsageErrors { () throws(StorageError) in
            try CompareSampler(keys: keys ?? CompareData.defaultKeyCount)
        }
        var reader = try SnapshotInput(file).reader()
        let bar = ProgressBar()
        defer { bar.erase() }
        while let records = try reader.next() {
            for entry in records {
                if let value = entry.record.value { sampler.add(entry.key, value) }
            }
            bar.show("sampling the snapshot", UInt64(sampler.seenCount), of: 0)
        }
        bar.erase()
        guard let data = sampler.finish() else {
            throw CommandFailure(.error, "the snapshot contains no keys; omit --from to compare with generated data")
        }
        Output.note("sampled \(data.keyCount) of \(counted(sampler.seenCount, "key"))")
        return data
    }

    /// Runs `body`, and converts its error (a violated limit) to a usage error.
    private static func withUsageErrors<Value>(_ body: () throws(StorageError) -> Value) throws -> Value {
        do { return try body() } catch { throw ValidationError(error.message) }
    }

    /// Throws if the file cannot be written, so that a mistyped path is found before the measurements instead of after
    /// them.
    private static func checkWritable(_ file: String) throws {
        let parent = file.lastIndex(of: "/").map { String(file[...$0]) } ?? "."
        guard access(file + "/", F_OK) != 0 else {
            throw CommandFailure(.error, "cannot write \(file): it is a directory")
        }
        guard access(parent, W_OK | X_OK) == 0 else {
            throw CommandFailure(.error, "cannot write \(file): \(Errno(rawValue: errno))")
        }
    }
}
