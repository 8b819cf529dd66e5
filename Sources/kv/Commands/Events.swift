import ArgumentParser
import KVClient
import KVDocuments
import KVServer

/// `kv events`
struct Events: AsyncParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Show cluster events, oldest first.")

    private static let pollInterval = Duration.milliseconds(500)

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions

    @Flag(help: "Keep printing new events until interrupted.")
    var follow = false

    @Option(help: "The maximum number of past events.")
    var limit = 100

    func validate() throws {
        guard 1...1_000 ~= limit else { throw ValidationError("--limit must be between 1 and 1000") }
    }

    func run() async throws {
        let client = try target.controllerClient()
        var lastEventID: UInt64?
        repeat {
            let path = target.pathWithQuery(
                "/events", [("after", lastEventID.map { String($0) }), ("limit", String(limit))])
            let response = try await client.request(.get, path)
            let events = try client.decode(EventsDocument.self, from: response).events
            if output.output == .json {
                if lastEventID == nil || !events.isEmpty { response.printJSON() }
            } else {
                for event in events {
                    Output.line(
                        "\(Terminal.printable(event.time)) \(event.severity) \(Terminal.printable(event.message))")
                }
            }
            lastEventID = events.last?.id ?? lastEventID ?? 0
            if follow { try await Task.sleep(for: Events.pollInterval) }
        } while follow
    }
}
