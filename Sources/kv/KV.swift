import ArgumentParser
import CCrashReport
import Glibc
import KVBackends
import KVConformance
import KVServer

/// The root command. Its subcommands run the servers, run a local cluster, or act as a client.
@main
struct KV: AsyncParsableCommand {
    static let overview = """
        kv runs the servers of a cluster and is also its command-line client. Results go to standard output, and all \
        other messages go to standard error. --url, --timeout and --output can also precede the command. \
        Durations accept units, such as 500ms, 5s or 1h30m, and so do sizes, such as 4KiB. \
        `kv --version` prints the version.
        """

    static let configuration = CommandConfiguration(
        commandName: "kv",
        abstract: "A replicated key-value store.",
        discussion: """
            \(overview)

            ENVIRONMENT:
            \(HelpTables.text(HelpTables.environment))

            EXIT STATUS:
            \(HelpTables.text(HelpTables.exitStatus))
            """,
        groupedSubcommands: [
            CommandGroup(name: "Server", subcommands: [Up.self, RunController.self, RunNode.self]),
            CommandGroup(
                name: "Key",
                subcommands: [
                    Get.self, Put.self, Delete.self, Undo.self, Increment.self, TimeToLive.self, Transact.self,
                    List.self,
                    Count.self, DiskUsage.self, Watch.self,
                    Replicas.self, Lock.self, RunSession.self, Import.self, Export.self,
                ]),
            CommandGroup(
                name: "Cluster",
                subcommands: [
                    Status.self, Top.self, Events.self, Map.self, Moves.self, Health.self, Policy.self, Upgrade.self,
                    Alarm.self,
                    Recover.self, BootstrapCluster.self,
                ]),
            CommandGroup(
                name: "Membership",
                subcommands: [Nodes.self, Invite.self, Rejoin.self, Drain.self, Undrain.self, Remove.self, Scale.self]),
            CommandGroup(
                name: "Other",
                subcommands: [
                    MakeConfiguration.self, Config.self, Security.self, Backends.self, Snapshot.self, Bench.self,
                    Version.self, Completion.self,
                    Manual.self,
                ]),
        ])

    static func main() async {
        HeapTuning.reexecuteIfUntuned(RawArguments.all.dropFirst().drop { $0 == ParentWatch.flag })
        ContainerInitProcess.exitOnSignals()
        // A supervisor that ignores SIGCHLD passes that on, and the kernel would then discard the status of children.
        signal(SIGCHLD, SIG_DFL)
        // `kv backend verify` runs this binary as a child process, so that it can observe and kill the backend under
        // test.
        ConformanceWorker.runIfAsked(RawArguments.all, BackendRegistry.standard)
        CompareWorker.runIfAsked(RawArguments.all)
        // The parent of those workers reports their crashes.
        kv_report_crashes()
        WriteCommands.deleteExpiredUndoFiles()
        if let help = HelpOverview.text(for: Array(RawArguments.all.dropFirst())) { return Terminal.print(help) }
        var commandType: (any ParsableCommand.Type)?
        do {
            var command = try Invocation.parse(ParentWatch.startIfRequested(Array(RawArguments.all.dropFirst())))
            commandType = type(of: command)
            WriteCommands.begin(command)
            defer { WriteCommands.end() }
            try RawArguments.checkEncoding(command)
            if var asynchronous = command as? any AsyncParsableCommand {
                try await asynchronous.run()
            } else {
                try command.run()
            }
        } catch {
            // The parser also throws to show help.
            if commandType == nil, exitCode(for: error) != .success {
                WriteCommands.recordRejected(Array(RawArguments.all.dropFirst()))
            }
            reportAndExit(with: error, in: commandType)
        }
    }

    /// Prints the error once, without a stack trace, and exits.
    private static func reportAndExit(with error: any Error, in command: (any ParsableCommand.Type)?) -> Never {
        guard let failure = CommandFailure(error) else {
            guard exitCode(for: error) == .validationFailure else { exit(withError: error) }
            if let hint = RawArguments.hint(for: RawArguments.all) { Terminal.printError(hint) }
            // Print the message through `Output.note`, because ArgumentParser quotes arguments without escaping them.
            let message: String = command.flatMap { Invocation.message(for: error, in: $0) } ?? fullMessage(for: error)
            Output.note(RawArguments.hidingPasswords(in: message))
            exit(withError: ExitCode.validationFailure)
        }
        if !failure.message.isEmpty { Terminal.printError(RawArguments.hidingPasswords(in: failure.message)) }
        exit(withError: ExitCode(failure.exitStatus))
    }
}
