// A web service whose instances share their state, with no database to run. Start `sessions 1`, `sessions 2` and
// `sessions 3`. They serve on ports 8081 to 8083, and any one of them may crash.
//
// The first MEMBERS instances, three by default, store the data. Further ones are plain clients, which may come and go.
import Foundation
import Hummingbird
import KVStore
import ServiceLifecycle

let arguments = CommandLine.arguments.dropFirst().map { Int($0) }
guard let instance = arguments.first ?? nil, 1...9 ~= instance, let base = (arguments.dropFirst().first ?? 8080),
    1...65_490 ~= base, let count = Int(ProcessInfo.processInfo.environment["MEMBERS"] ?? "3"), 1...9 ~= count
else {
    print("usage: [MEMBERS=1..9] sessions 1..9 [BASE_PORT]")
    exit(2)
}

// On separate machines, each member would have its own host, and the default ports.
let members = (1...count).map {
    StoreNode.Member("app\($0)", port: base + 10 + $0, peerPort: base + 20 + $0, controlPort: base + 30 + $0)
}
do {
    let name = "app\(instance)"
    let node = instance <= count ? try StoreNode(name, backend: .lmdb("data/sessions/\(name)"), members: members) : nil
    let store = try node?.store ?? StoreClient(members.map { "\($0.host):\($0.port)" })
    let (election, drill) = (Statistics.election(on: name, store: store), Drill())

    let router = Router()
    router.add(middleware: StoreErrors())
    addRoutes(to: router, store: store)
    addOperations(to: router, node: node, election: election, drill: drill)

    // Services stop in reverse order, so the node outlasts the election and the web server's last request.
    let services: [(any Service)?] = [node, election, drill]
    let application = Application(
        router: router, configuration: .init(address: .hostname("127.0.0.1", port: base + instance)),
        services: services.compactMap { $0 })
    try await application.runService()
} catch {
    FileHandle.standardError.write(Data("sessions: \(error)\n".utf8))
    exit(1)
}
