// A server binary that also has the lax backends. It takes the arguments of `kv node` and `kv controller`:
//
//     kv-lax-server node --config FILE --name NAME
//     kv-lax-server controller --config FILE
import Glibc
import KVLaxBackend
import KVSQLiteBackend
import KVServer

let arguments = CommandLine.arguments
do {
    let server = try Server(configuration: arguments[3], engines: LaxBackend.factories(over: SQLiteBackend.factory))
    if arguments[1] == "node" { try await server.runNode(arguments[5]) } else { try await server.runController() }
} catch {
    print(error)
    exit(1)
}
