import ArgumentParser
import FoundationEssentials
import KVClient
import KVDocuments
import KVServer
import Synchronization

/// `kv watch`
struct Watch: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Stream changes to keys until interrupted.",
        discussion: """
            Prints every change that is acknowledged after the message "watching" appears. Changes to the same key \
            are in order. Each line contains the event (put, delete or expire), key and value, separated by tabs.

            If the connection drops, the watch reconnects and resumes where it left off. Events may repeat after a \
            reconnect; use the versions in -o json to deduplicate them.

            A reset occurs at the start, and whenever events were missed. The line "reset" marks missed events. With \
            --initial, every reset prints that line and then the current keys as puts.

            --exec runs a shell command after each change or reset, one at a time, and retries it until it succeeds. \
            It gets KV_WATCH_EVENT, KV_WATCH_KEY and KV_WATCH_VERSION, and the value on standard input. It does not \
            run for the keys that --initial prints, so let it read them after a reset.

            --view keeps a file or a program in step with the keys. It passes all keys and values as one JSON \
            document, at the start and whenever they have changed. It merges bursts, never shows part of a \
            transaction, and retries a failed command with the latest document:

              kv watch --view config/ --file app.json --exec 'systemctl reload app'
            """)

    static let retryDelay = Duration.milliseconds(500)

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions
    @OptionGroup var internalRecords: InternalRecordOptions

    @Option(help: "Exit after this many changes, or documents with --view.")
    var count: Int?

    @Option(help: "Send the request to this node.")
    var node: String?

    @Option(help: "Watch exactly this key instead of a prefix.")
    var key: String?

    @Flag(help: "Print the current keys first, and again after events were missed.")
    var initial = false

    @Flag(help: "Follow all keys and values as one JSON document, and print it unless --file or --exec takes it.")
    var view = false

    @Option(help: ArgumentHelp("With --view, replace this file atomically with each document.", valueName: "path"))
    var file: String?

    @Option(
        help: ArgumentHelp(
            "Run this shell command after each change or reset. With --view, the document is its standard input.",
            valueName: "command"))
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
        if view, exec?.isEmpty == true { throw ValidationError("--exec is empty; give a command, or omit it") }
        if file != nil, !view { throw ValidationError("--file requires --view") }
        if view, initial || node != nil || heartbeat != nil {
            throw ValidationError("--view cannot be combined with --initial, --node or --heartbeat")
        }
    }

    func run() async throws {
        let command: EventCommand? = try exec.map { try EventCommand(script: $0) }
        let hidesInternalRecords: Bool = key == nil && internalRecords.hidesInternalRecords(under: prefix)
        guard view else {
            var printer = EventPrinter(
                remainingChangeCount: count ?? .max, format: output.output ?? .raw,
                hidesInternalRecords: hidesInternalRecords, command: command,
                initialKeys: initial ? try InitialKeys(target.context(node: node), prefix: prefix, key: key) : nil)
            return try await stream(to: &printer)
        }
        let writer = try ViewWriter(
            path: file, command: command, maximumCount: count ?? .max, hidesInternalRecords: hidesInternalRecords)
        try await writer.follow(prefix: prefix ?? "", key: key, in: try await target.store().discoveringNodes())
    }

    private func stream(to printer: inout EventPrinter) async throws {
        let seconds = try heartbeat?.wholeSeconds(for: "--heartbeat")
        let path = target.pathWithQuery(
            "/watch", [("prefix", prefix), ("key", key), ("node", node), ("heartbeat", seconds.map { String($0) })])
        let client = try target.store(node: node)
        // The first connection is not retried, because the address may be wrong.
        let first = HTTPWatchSource(events: try await client.events(path, after: nil, heartbeatSeconds: seconds))
        let notice = InterruptionNotice()
        let watch = KVClient.Watch(timeout: target.clientTimeout, onInterruption: { notice.begin($0) }) {
            position, _ throws(StoreError) in
            do throws(StoreError) {
                return HTTPWatchSource(
                    events: try await client.events(path, after: position, heartbeatSeconds: seconds))
            } catch {
                throw StoreError(error.isTransient ? .unavailable : .invalid, error.message, code: error.code)
            }
        }
        var items = KVClient.Watch.AsyncIterator(watch: watch, source: first)
        while let item = try await items.nextItem() {
            notice.end()
            if try await !printer.handle(item) { return }
        }
    }
}

/// Prints each interruption of a watch once, and its end.
private final class InterruptionNotice: Sendable {
    private let isInterrupted = Atomic(false)

    func begin(_ reason: String) {
        guard !isInterrupted.exchange(true, ordering: .relaxed) else { return }
        Terminal.printError(Terminal.printable(reason) + "; reconnecting")
    }

    func end() {
        if isInterrupted.exchange(false, ordering: .relaxed) { Output.note("reconnected") }
    }
}
