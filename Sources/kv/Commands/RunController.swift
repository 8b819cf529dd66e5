import ArgumentParser
import KVConfiguration
import KVServer

/// `kv controller`
struct RunController: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "controller", abstract: "Run the controller in the foreground.",
        discussion: "SIGTERM or Ctrl-C shuts it down gracefully.", subcommands: [RetireController.self])

    @OptionGroup var server: ServerOptions

    @Option(help: ArgumentHelp("The address to listen on.", valueName: "host:port"))
    var listen: String?

    @Option(
        name: .customLong("data-dir"), help: ArgumentHelp("The data directory.", valueName: "dir"),
        completion: .directory)
    var data: String?

    func run() async throws {
        ReloadSignal.install()
        var overrides = server.overrides()
        if let listen { overrides.set(.controllerListen, to: listen, flag: "--listen") }
        if let data { overrides.set(.controllerData, to: data, flag: "--data-dir") }
        let cluster = try server.load(overrides)
        ProcessLimits.prepare()
        try await ControllerProcess(cluster: cluster).run(stopOnEndOfInput: server.stopOnEndOfInput)
    }
}
