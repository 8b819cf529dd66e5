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
            """)

    private static let pause = Duration.milliseconds(500)

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions
    @OptionGroup var records: InternalRecordOptions

    @Option(help: "Exit after this many changes.")
    var count: Int?

    @Option(help: "Send the request to this node.")
    var node: String?

    @Option(help: "Watch exactly this key instead of a prefix.")
    var key: String?

    @OptionGroup var keys: PrefixOptions

    private var prefix: String? { keys.prefix }

    func validate() throws {
        if key != nil, prefix != nil { throw ValidationError("--key cannot be combined with a prefix") }
        if let count, count < 1 { throw ValidationError("--count must be at least 1") }
        if output.output == .table {
            throw ValidationError("kv watch does not support -o table; use -o raw or -o json")
        }
    }

    func run() async throws {
        let path = target.query("/watch", [("prefix", prefix), ("key", key), ("node", node)])
        var watching = Watching(
            left: count ?? .max, format: output.output ?? .raw,
            hidesInternal: key == nil && records.hides(under: prefix))
        let client = target.client(node: node)
        while true {
            // Leaders keep only recent changes, so a stream that has been open for a while resumes without a pause.
            let nextAttempt = ContinuousClock.now + Watch.pause
            do throws(CommandFailure) {
                var events = try await client.events(path, after: watching.id)
                while let event = try await client.next(&events) {
                    if !watching.take(event) { return }
                }
                watching.interrupted("the server closed the stream")
            } catch {
                // A failure of the first connection is reported to the person, as the address may be wrong.
                guard error.isTransient, watching.hasBegun else { throw error }
                watching.interrupted(error.message)
            }
            try await Task.sleep(until: nextAttempt, clock: .continuous)
        }
    }
}

/// What has been shown so far.
private struct Watching {
    var left: Int
    let format: OutputFormat
    let hidesInternal: Bool
    /// The position from which the next connection continues.
    private(set) var id: String?
    private(set) var hasBegun = false
    private var isInterrupted = false

    init(left: Int, format: OutputFormat, hidesInternal: Bool) {
        self.hidesInternal = hidesInternal
        self.left = left
        self.format = format
    }

    /// Returns whether there is more to show.
    mutating func take(_ event: EventParser.Event) -> Bool {
        id = event.id ?? id
        if isInterrupted { Output.note("reconnected") }
        isInterrupted = false
        switch event.name {
        case "reset":
            Output.note(hasBegun ? "some change events were lost; run `kv ls` to read the current keys" : "watching")
            hasBegun = true
        case "put", "delete", "expire":
            let change: Change? = Change(event)
            if hidesInternal, let change, InternalRecordFilter.hides(change.key, value: change.value) { break }
            show(event, change)
            left -= 1
        default: break
        }
        return left > 0
    }

    mutating func interrupted(_ why: String) {
        if !isInterrupted { Terminal.complain(why + "; reconnecting") }
        isInterrupted = true
    }

    private func show(_ event: EventParser.Event, _ change: Change?) {
        guard format == .raw else {
            // The event's name becomes a member of the document.
            let rest = event.data.dropFirst()
            return Terminal.write(Output.json(Array("{\"event\":\"\(event.name)\",".utf8) + rest))
        }
        guard let change else {
            return Terminal.complain("cannot parse a change event; check that the server version is compatible")
        }
        let value = change.value.map { Output.field($0, of: change.key) }
        let fields: [[UInt8]?] = [Array(event.name.utf8), Array(change.key.utf8), value]
        Terminal.write(Output.row(fields.compactMap { $0 }))
    }
}
