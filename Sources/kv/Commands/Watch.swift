import ArgumentParser
import FoundationEssentials
import KVClient
import KVDocuments
import KVServer

/// `kv watch`
struct Watch: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Stream changes to keys until interrupted.",
        discussion: """
            Prints every change that is acknowledged after the message "watching" appears. Changes to the same key \
            are in order. Each line contains the event (put, delete or expire), key and value, separated by tabs.

            If the connection drops, the watch reconnects and resumes where it left off. It prints a warning if \
            events were missed. Events may repeat after a reconnect; use the versions in -o json to deduplicate \
            them.

            A reset occurs at the start, and whenever events were missed. With --initial, each reset prints the line \
            "reset" and then the current keys as puts.

            --exec runs a shell command after each change or reset, one at a time. It gets KV_WATCH_EVENT, \
            KV_WATCH_KEY and KV_WATCH_VERSION, and the value on standard input. It does not run for the keys that \
            --initial prints, so let it read them after a reset:

              kv watch config/ --exec 'systemctl reload app'
            """)

    static let retryDelay = Duration.milliseconds(500)

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions
    @OptionGroup var internalRecords: InternalRecordOptions

    @Option(help: "Exit after this many changes.")
    var count: Int?

    @Option(help: "Send the request to this node.")
    var node: String?

    @Option(help: "Watch exactly this key instead of a prefix.")
    var key: String?

    @Flag(help: "Print the current keys first, and again after events were missed.")
    var initial = false

    @Option(help: ArgumentHelp("Run this shell command after each change or reset.", valueName: "command"))
    var exec: String?

    @Option(help: .duration("The time between the server's heartbeats, from 1s (the default) to 60s."))
    var heartbeat: DurationArgument<Seconds>?

    @OptionGroup var keys: PrefixOptions

    private var prefix: String? { keys.prefix }

    func validate() throws {
        if key != nil, prefix != nil { throw ValidationError("--key cannot be combined with a prefix") }
        if let count, count < 1 { throw ValidationError("--count must be at least 1") }
        if let seconds = try heartbeat?.wholeSeconds(for: "--heartbeat"), !(1...60).contains(seconds) {
            throw ValidationError("--heartbeat must be from 1s to 60s")
        }
        if output.output == .table {
            throw ValidationError("kv watch does not support -o table; use -o raw or -o json")
        }
    }

    func run() async throws {
        let seconds = try heartbeat?.wholeSeconds(for: "--heartbeat")
        let path = target.pathWithQuery(
            "/watch", [("prefix", prefix), ("key", key), ("node", node), ("heartbeat", seconds.map { String($0) })])
        var state = WatchState(
            remainingChangeCount: count ?? .max, format: output.output ?? .raw,
            hidesInternalRecords: key == nil && internalRecords.hidesInternalRecords(under: prefix))
        if initial { state.initialKeys = InitialKeys(KeyReader(target, node: node), prefix: prefix, key: key) }
        state.command = exec.map { EventCommand(script: $0) }
        let client = target.client(node: node)
        while true {
            // Leaders keep only recent changes, so a delayed reconnect could miss some. The delay therefore counts from
            // the start of this attempt, not from its end. If the stream stays open for longer than the delay, the
            // watch reconnects immediately.
            let nextAttempt = ContinuousClock.now + Watch.retryDelay
            do {
                var events = try await client.events(path, after: state.resumePosition, heartbeatSeconds: seconds)
                while let event = try await client.nextEvent(&events) {
                    if try await !state.handle(event) { return }
                }
                state.reportInterruption("the server closed the stream")
            } catch let error as CommandFailure {
                // A failure of the first connection is reported to the user, because the address may be wrong.
                guard error.isTransient, state.hasReceivedReset else { throw error }
                state.reportInterruption(error.message)
            }
            try await Task.sleep(until: nextAttempt, clock: .continuous)
        }
    }
}

/// The state of a running watch: its position and its output so far.
private struct WatchState {
    var remainingChangeCount: Int
    let format: OutputFormat
    let hidesInternalRecords: Bool
    /// Lists the current keys after each reset; `nil` without `--initial`.
    var initialKeys: InitialKeys?
    /// The command of `--exec`, if any.
    var command: EventCommand?
    private(set) var resumePosition: String?
    private(set) var hasReceivedReset = false
    private var isInterrupted = false

    init(remainingChangeCount: Int, format: OutputFormat, hidesInternalRecords: Bool) {
        self.hidesInternalRecords = hidesInternalRecords
        self.remainingChangeCount = remainingChangeCount
        self.format = format
    }

    /// Handles one event, and returns whether the watch should continue.
    mutating func handle(_ event: EventParser.Event) async throws -> Bool {
        resumePosition = event.id ?? resumePosition
        if isInterrupted { Output.note("reconnected") }
        isInterrupted = false
        switch event.name {
        case "reset":
            let remedy = initialKeys == nil ? "run `kv ls` to read the current keys" : "printing the current keys again"
            Output.note(hasReceivedReset ? "some change events were lost; \(remedy)" : "watching")
            hasReceivedReset = true
            try await showCurrentKeys()
            try await command?.run(after: nil)
        case "put", "delete", "expire":
            let change: Change? = Change(event)
            if let change, hides(change) || initialKeys?.alreadyListed(change) == true { break }
            show(event, change)
            if let change { try await command?.run(after: change) }
            remainingChangeCount -= 1
        default: break
        }
        return remainingChangeCount > 0
    }

    mutating func reportInterruption(_ reason: String) {
        if !isInterrupted { Terminal.printError(reason + "; reconnecting") }
        isInterrupted = true
    }

    private func hides(_ change: Change) -> Bool {
        hidesInternalRecords && InternalRecordFilter.isInternalRecord(change.key, value: change.value)
    }

    private mutating func showCurrentKeys() async throws {
        guard var keys = initialKeys.take() else { return }
        defer { initialKeys = keys }
        // Print a reset line first. Without it, a consumer could not drop the keys whose deletion it has missed.
        Terminal.write(Array((format == .raw ? "reset\n" : "{\"event\":\"reset\"}\n").utf8))
        try await keys.list { event in
            let change: Change? = Change(event)
            if change.map(hides) != true { show(event, change) }
        }
    }

    private func show(_ event: EventParser.Event, _ change: Change?) {
        guard format == .raw else {
            // Insert the event's name as the first field of the JSON object in `event.data`.
            let fieldsAfterBrace = event.data.dropFirst()
            return Terminal.write(Output.json(Array("{\"event\":\"\(event.name)\",".utf8) + fieldsAfterBrace))
        }
        guard let change else {
            return Terminal.printError("cannot parse a change event; check that the server version is compatible")
        }
        let value = change.value.map { Output.field($0, of: change.key) }
        let fields: [[UInt8]?] = [Array(event.name.utf8), Array(change.key.utf8), value]
        Terminal.write(Output.row(fields.compactMap { $0 }))
    }
}
