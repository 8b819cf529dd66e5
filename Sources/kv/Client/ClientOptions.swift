import ArgumentParser
import FoundationEssentials
import Glibc
import KVClient
import KVProtocols
import KVServer

/// The command-line options that select the cluster's endpoints and the request timeout.
struct TargetOptions: ParsableArguments {
    /// The URL of the controller in the built-in configuration.
    static let defaultURL = "http://127.0.0.1:8000"
    /// The URLs of the nodes in the built-in configuration.
    static let defaultNodeURLs = (8001...8004).map { "http://127.0.0.1:\($0)" }
    private static let maximumEndpoints = 64

    @Option(
        help: ArgumentHelp(
            """
            Comma-separated URLs of the controller or nodes of one cluster. Defaults to KV_URL, or the local cluster \
            at \(TargetOptions.defaultURL). For TLS and authentication, also set KV_CA and KV_TOKEN.
            """, valueName: "urls"))
    var url: String?

    @Option(
        name: .customLong("timeout"),
        help: ArgumentHelp("The request timeout, such as 500ms or 10s. (default: 5s)", valueName: "duration"))
    var requestedTimeout: DurationArgument<Milliseconds>?

    var timeoutMilliseconds: Int { requestedTimeout?.milliseconds ?? 5_000 }

    func validate() throws {
        try requestedTimeout?.rejectAmbiguousTimeout()
        guard 1...60_000 ~= timeoutMilliseconds else { throw ValidationError("--timeout must be between 1ms and 60s") }
        guard (urls?.count ?? 0) <= Self.maximumEndpoints else {
            throw ValidationError("--url and KV_URL accept at most \(Self.maximumEndpoints) endpoints")
        }
    }

    /// The endpoints from `--url` or `KV_URL`; `nil` if neither is set. The array is never empty.
    var urls: [String]? {
        guard let list = url ?? Self.environmentVariable("KV_URL") else { return nil }
        // Environment files often leave quotes around the whole list.
        let urls = list.split(separator: ",").map { $0.trimmingWhitespace(and: ["\"", "'"]) }.filter { !$0.isEmpty }
        // An empty --url must be reported as invalid, not select the default cluster.
        return urls.isEmpty ? [list] : urls
    }

    /// A client for key operations, optionally directed at one node. It uses only `endpoints`.
    /// - Parameter writesInternalRecords: whether servers let the client write the internal records of Redis databases.
    func store(node: String? = nil, writesInternalRecords: Bool = false) throws(CommandFailure) -> StoreClient {
        let store = try StoreClient(
            endpoints, to: node.map { .node($0) } ?? .anyServer, serverTimeout: .milliseconds(timeoutMilliseconds),
            acceptsGuess: urls == nil ? DefaultCluster(endpoint(Self.defaultURL)).contains : nil)
        return writesInternalRecords ? store.writingInternalRecords() : store
    }

    /// A client for requests that only the controller handles.
    func controllerClient() throws(CommandFailure) -> StoreClient { try store().controller() }

    /// One controller client for each endpoint that the user specified.
    func controllerClients() throws -> [StoreClient] {
        try urls?.map { try StoreClient([endpoint($0)], to: .controller) } ?? [controllerClient()]
    }

    /// The client-side timeout. It is slightly longer than the server's, because the server can report the outcome more
    /// precisely.
    var clientTimeout: Duration { .milliseconds(timeoutMilliseconds + 3_000) }

    private func endpoint(_ url: String) -> Endpoint { Endpoint(url: url, timeout: clientTimeout) }

    /// The endpoints that the user specified, or else the endpoints of the default local cluster.
    var endpoints: [Endpoint] {
        // With a token, do not try the guessed node ports: a token must not be sent to a guessed port, and the default
        // local cluster has no tokens anyway.
        let triesNodes = Self.environmentVariable("KV_TOKEN") == nil
        return (urls ?? [Self.defaultURL] + (triesNodes ? Self.defaultNodeURLs : [])).map(endpoint)
    }

    /// Returns an environment variable, or `nil` if it is unset or empty. Avoids `ProcessInfo`, which converts the
    /// whole environment on each call.
    static func environmentVariable(_ name: String) -> String? {
        guard let value = getenv(name), value.pointee != 0 else { return nil }
        return String(cString: value)
    }

    /// The request target (path and query) of an operation on `key`.
    func pathForKey(_ key: String, _ parameters: [(String, String?)] = [], route: KeyTarget.Route = .value) throws
        -> String
    {
        guard !key.isEmpty else { throw ValidationError("the key is empty; keys must be 1 to 480 bytes long") }
        return pathWithQuery(KeyTarget.make(key, route), [("timeout", String(timeoutMilliseconds))] + parameters)
    }

    /// Appends the parameters that have a value to `path`.
    func pathWithQuery(_ path: String, _ parameters: [(String, String?)]) -> String {
        let pairs = parameters.compactMap { name, value in value.map { "\(name)=\($0.percentEncoded)" } }
        return KeyTarget.appending(pairs, to: path)
    }
}

/// The form in which a result is printed.
enum OutputFormat: String, ExpressibleByArgument, CaseIterable {
    /// The bare value, or one per line.
    case raw
    /// A human-readable table.
    case table
    /// JSON as the server sends it.
    case json
}

struct OutputOptions: ParsableArguments {
    @Option(name: [.customShort("o"), .long], help: "The output format.")
    var output: OutputFormat?
}

extension ServerResponse {
    /// Prints the server's JSON document, followed by a newline.
    func printJSON() { Terminal.write(Output.json(body)) }
}
