// A web service whose three instances share their state, with no database to run. Start `sessions 1`, `sessions 2` and
// `sessions 3`. They serve on ports 8081 to 8083, and any one of them may crash.
import Foundation
import Hummingbird
import KVStore

let arguments = CommandLine.arguments.dropFirst().map { Int($0) }
guard let instance = arguments.first ?? nil, 1...3 ~= instance, let base = (arguments.dropFirst().first ?? 8080),
    1...65_500 ~= base
else {
    print("usage: sessions 1|2|3 [BASE_PORT]")
    exit(2)
}

// On three machines, each member would have its own host, and the default ports.
let members = (1...3).map {
    StoreNode.Member("app\($0)", port: base + 10 + $0, peerPort: base + 20 + $0, controlPort: base + 30 + $0)
}
do {
    let node = try StoreNode("app\(instance)", backend: .lmdb("data/sessions/app\(instance)"), members: members)
    // Services stop in reverse order, so the node outlasts the web server's last request.
    let application = Application(
        router: makeRouter(node), configuration: .init(address: .hostname("127.0.0.1", port: base + instance)),
        services: [node])
    try await application.runService()
} catch {
    FileHandle.standardError.write(Data("sessions: \(error)\n".utf8))
    exit(1)
}
