import ArgumentParser
import CWatchdog
import KVClient
import KVServer

/// `kv session`
struct RunSession: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "session", abstract: "Keep keys alive while a command runs.",
        usage: "kv session [<options>] <key=value> ... -- <command> ...",
        discussion: """
            Writes the keys, renews them while the command runs, and then deletes them:

              kv session --ttl 10 services/web/1=10.0.0.7:80 -- ./server

            If another writer deletes or replaces a key, or it cannot be renewed for a whole TTL, the command and \
            its descendants receive SIGTERM, and SIGKILL after 10 seconds. Processes that the command leaves behind \
            are also stopped.

            With --keep-running, a lost key is written again instead, and the command keeps running. SIGTERM then \
            deletes the keys immediately, so that a server gets no new clients while it shuts down.

            Exits with the command's status, or with 7 if a key was lost.
            """)

    @OptionGroup var target: TargetOptions
    /// `--internal` (`treatsAsOrdinaryKeys`), which skips the checks that protect the records of Redis databases.
    @OptionGroup var internalRecords: InternalRecordOptions

    @Option(help: .duration("The time until the keys expire after a crash, from 1s to 24h."))
    var ttl = DurationArgument<Seconds>(seconds: 10)

    @Flag(help: "Keep the command running if a key is lost, and write the key again.")
    var keepRunning = false

    /// All positional arguments: the `key=value` pairs, followed by the command and its arguments.
    @Argument(
        help: ArgumentHelp(
            "Up to 1000 keys with values of up to 64 KiB, and after -- the command and its arguments.",
            valueName: "key=value"))
    var words: [String] = []

    /// The command to run and its arguments, which follow `--`. They come from the raw command line, because
    /// ArgumentParser allows only one list of arguments, and does not report where the `--` was.
    private var command: [String] { Array(RawArguments.all.drop { $0 != "--" }.dropFirst()) }
    private var keyValueArguments: [String] { words.dropLast(command.count) }
    private var ttlDuration: Duration { .milliseconds(ttl.milliseconds) }

    func validate() throws {
        guard !keyValueArguments.isEmpty, !command.isEmpty else {
            throw ValidationError("a key and a command are required; use kv session KEY=VALUE... -- COMMAND")
        }
        let pairs = try pairs()
        do throws(StoreError) { try StoreSession.validate(ttl: ttlDuration, pairs) } catch {
            throw ValidationError(error.message)
        }
    }

    func run() async throws {
        let child = try GuardedCommand(command, grace: .seconds(10))
        try await child.runThenExit {
            let opening = Task { try await openSession() }
            child.onInterruption { opening.cancel() }
            let session = try await opening.value
            let lease: any CommandLease = keepRunning ? Registration(session: session, pairs: try pairs()) : session
            // If this fails, the second `close` tries again and reports the error.
            if keepRunning { child.onTermination { Task { await session.close() } } }
            let result = await Task { try await child.run(under: lease, on: globalConcurrentExecutor) }.result
            await close(session)
            return try result.get()
        }
    }

    private func openSession() async throws -> StoreSession {
        let context = try target.context(writesInternalRecords: internalRecords.treatsAsOrdinaryKeys)
        let pairs = try pairs()
        for (key, value) in pairs where !internalRecords.treatsAsOrdinaryKeys {
            try await RedisWriteGuard(context: context).checkWrite(key, value: value)
        }
        let session = try StoreSession(try await context.store.discoveringNodes(), ttl: ttlDuration)
        do { try await session.put(pairs: pairs) } catch {
            await close(session)
            throw error
        }
        return session
    }

    private func close(_ session: StoreSession) async {
        guard let error = await session.close() else { return }
        Terminal.printError("cannot delete the session's keys, so they will expire: \(error.message)")
    }

    private func pairs() throws -> [(String, [UInt8])] {
        try keyValueArguments.map { try Transact.splitKeyValue($0, "kv session") }.map { ($0, Array($1.utf8)) }
    }
}
