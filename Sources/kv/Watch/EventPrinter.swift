import KVClient
import KVProtocols
import KVServer
import Subprocess

/// Prints the events of `kv watch`, and runs its command for each.
struct EventPrinter {
    private var remainingChangeCount: Int
    private let format: OutputFormat
    private let hidesInternalRecords: Bool
    private let command: EventCommand?
    /// Lists the current keys after each reset; `nil` without `--initial`.
    private var initialKeys: InitialKeys?
    private var hasReceivedReset = false

    init(
        remainingChangeCount: Int, format: OutputFormat, hidesInternalRecords: Bool, command: EventCommand?,
        initialKeys: InitialKeys?
    ) {
        self.remainingChangeCount = remainingChangeCount
        self.format = format
        self.hidesInternalRecords = hidesInternalRecords
        self.command = command
        self.initialKeys = initialKeys
    }

    /// Handles one item, and returns whether the watch should continue.
    mutating func handle(_ item: WatchItem) async throws -> Bool {
        switch item {
        case .reset:
            let remedy = initialKeys == nil ? "run `kv ls` to read the current keys" : "printing the current keys again"
            Output.note(hasReceivedReset ? "some change events were lost; \(remedy)" : "watching")
            // Without this line, a consumer could not tell that its keys are outdated.
            if hasReceivedReset || initialKeys != nil {
                Terminal.write(Array((format == .raw ? "reset\n" : "{\"event\":\"reset\"}\n").utf8))
            }
            hasReceivedReset = true
            try await showCurrentKeys()
            try await runCommand(after: nil)
        case .change(let kind, let json, let decode):
            let change: Change? = decode()
            if let change, hides(change) || initialKeys?.alreadyListed(change) == true { break }
            show(EventParser.Event(name: kind.rawValue, data: json), change)
            if let change { try await runCommand(after: change) }
            remainingChangeCount -= 1
        case .heartbeat: break
        }
        return remainingChangeCount > 0
    }

    /// Runs the command until it succeeds, because no later event would repeat the change.
    /// - Parameter change: `nil` for a reset.
    private func runCommand(after change: Change?) async throws {
        guard let command else { return }
        let variables: [Environment.Key: String?] = [
            "KV_WATCH_EVENT": change?.kind.rawValue ?? "reset", "KV_WATCH_KEY": change?.key ?? "",
            "KV_WATCH_VERSION": change?.version.description ?? "",
        ]
        var retry = DeliveryRetry()
        while true {
            let termination: ChildProcess.Termination = try await command.run(variables, input: change?.value ?? [])
            if termination == .status(0) { return }
            try await retry.wait(after: "the --exec command \(termination)")
        }
    }

    private func hides(_ change: Change) -> Bool {
        hidesInternalRecords && InternalRecordFilter.isInternalRecord(change.key, value: change.value)
    }

    private mutating func showCurrentKeys() async throws {
        guard var keys = initialKeys.take() else { return }
        defer { initialKeys = keys }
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
