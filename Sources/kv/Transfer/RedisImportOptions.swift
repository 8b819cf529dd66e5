import ArgumentParser

#if Redis
import FoundationEssentials
import KVConfiguration
import KVEssentials
import KVRedisCommands
import KVSecurity
import NIOSSL
#endif

/// The options of `kv import` for a Redis source.
struct RedisImportOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            """
            The cluster's Redis listener, such as redis://127.0.0.1:6379. For TLS and authentication, use rediss:// \
            and set KV_CA and KV_TOKEN. Defaults to the first Redis listener in --config or KV_CONFIG, if all \
            listeners there serve the same database.
            """, valueName: "url"))
    var to: String?

    @Option(
        help: ArgumentHelp("The cluster configuration file, for the default of --to.", valueName: "file"),
        completion: .file(extensions: ["json"]))
    var config: String?

    @Option(
        help: ArgumentHelp("A file with the source's password, to keep it out of the process list.", valueName: "file"),
        completion: .file())
    var sourcePasswordFile: String?

    @Option(
        name: .customLong("source-ca"),
        help: ArgumentHelp(
            "The CA certificate of a rediss:// source. Defaults to the system's CAs.", valueName: "file"),
        completion: .file())
    var sourceCA: String?

    var isEmpty: Bool { [to, config, sourcePasswordFile, sourceCA].allSatisfy { $0 == nil } }

    static func isURL(_ source: String) -> Bool {
        ["redis://", "rediss://"].contains(where: source.lowercased().hasPrefix)
    }

    #if Redis
    func run(from texts: [String], overwrites: Bool, isDryRun: Bool) async throws {
        let (sourceURL, targetURL) = (try sourceURL(texts[0]), try targetURL())
        guard targetURL.database == nil || sourceURL.database != nil else {
            throw ValidationError("--to has a database number, so the source needs one too")
        }
        var sources: [RedisConnection] = []
        defer { for source in sources { source.close() } }
        for url in try [sourceURL] + texts.dropFirst().map({ try furtherURL($0, after: sourceURL) }) {
            sources.append(try await RedisConnection.open(url, tls: Self.tlsConfiguration(sourceCA)))
        }
        let target = try await RedisConnection.open(
            targetURL, tls: Self.tlsConfiguration(TargetOptions.environmentVariable("KV_CA")))
        defer { target.close() }
        try await RedisImporter.run(
            from: sources, to: target, overwrites: overwrites, isDryRun: isDryRun, report: TransferPrinter.shared.show)
    }

    private func sourceURL(_ text: String) throws -> RedisURL {
        var url = try RedisURL(text, role: "the source")
        guard sourceCA == nil || url.usesTLS else { throw ValidationError("--source-ca requires a rediss:// source") }
        guard let path = sourcePasswordFile else { return url }
        guard url.password == nil else {
            throw ValidationError(
                "both the URL and --source-password-file give a password; remove it from the URL "
                    + "(redis://USER:@HOST keeps the user name)")
        }
        let data: Data
        do { data = try Data(contentsOfFile: path, limit: 64 << 10) } catch {
            throw CommandFailure(.error, "cannot read \(path): \(error.reason)")
        }
        guard let text = String(data: data, encoding: .utf8) else {
            throw CommandFailure(.error, "\(path) \(Wording.notUTF8)")
        }
        url.password = text.trimming(where: \.isNewline)
        return url
    }

    /// Another master of a Redis Cluster. It shares the first source's database, and by default its credentials.
    private func furtherURL(_ text: String, after first: RedisURL) throws -> RedisURL {
        var url = try RedisURL(text, role: "each source")
        guard url.usesTLS == first.usesTLS, [nil, first.database ?? 0].contains(url.database) else {
            throw ValidationError("all sources must have the same scheme and database")
        }
        url.database = first.database
        if url.password == nil { (url.user, url.password) = (url.user ?? first.user, first.password) }
        return url
    }

    private func targetURL() throws -> RedisURL {
        var url = try to.map { try RedisURL($0, role: "--to") } ?? configuredListenerURL()
        url.password = url.password ?? TargetOptions.environmentVariable("KV_TOKEN")?.trimming(where: \.isNewline)
        guard url.password == nil || url.usesTLS || url.address.isLoopback else {
            throw CommandFailure(.error, "the token would be sent to \(url) without TLS; use rediss://")
        }
        return url
    }

    private func configuredListenerURL() throws -> RedisURL {
        var options = try ConfigurationOptions.parse([])
        options.config = config
        let overrides = options.overrides()
        guard let path = options.path(overrides) else {
            throw ValidationError("specify the cluster's Redis listener with --to, or its configuration with --config")
        }
        let cluster = try options.load(overrides)
        let databases = RedisHints.databases(of: cluster)
        guard databases.count == 1, let listener = databases[0].listeners.first else {
            let found = databases.isEmpty ? "no Redis listener" : "several Redis databases"
            throw CommandFailure(.error, "\(path) has \(found); specify the listener with --to")
        }
        return RedisURL(address: listener.advertise, usesTLS: cluster.securityDirectory != nil)
    }

    private static func tlsConfiguration(_ caFile: String?) throws -> TLSConfiguration {
        try caFile.map { try ClusterCertificates.client(authority: $0) } ?? .makeClientConfiguration()
    }
    #else
    func run(from texts: [String], overwrites: Bool, isDryRun: Bool) async throws {
        throw CommandFailure(.error, "this binary was built without the Redis trait, so it cannot import from Redis")
    }
    #endif
}
