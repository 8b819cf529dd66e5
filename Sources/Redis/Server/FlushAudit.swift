import KVProtocols
import KVRedisCommands
import KVRedisExecutor
import KVSecurity
import Logging

/// Records FLUSHALL and FLUSHDB in the audit trail. It cannot see those that a script calls.
struct FlushAudit {
    let trail: AuditTrail
    let database: String
    let logger: Logger

    static func hasFlush(_ request: Request) -> Bool {
        switch request.body {
        case .call(let call): isFlush(call)
        case .transaction(let steps, _):
            steps.contains { if case .call(let call) = $0 { isFlush(call) } else { false } }
        default: false
        }
    }

    /// Records the flushes that took effect, or may have.
    func record(_ requests: [Request], _ completion: Completion, token: String?, client: String) {
        let applied: [Request] =
            switch completion {
            case .responses(let responses): zip(requests, responses).filter { Self.isApplied($1) }.map(\.0)
            case .failed(let failure): failure == .uncertain ? requests : []
            }
        for request in applied {
            var number = request.database
            for call in Self.calls(of: request) {
                let name = call.command.name
                if name == "select" { number = (try? call.arguments[1].databaseNumber()) ?? number }
                guard Self.isFlush(call) else { continue }
                trail.enqueue(
                    AuditTrail.log(
                        "redis.\(name)", target: "database=\(database)" + (name == "flushdb" ? " db=\(number)" : ""),
                        token: token, client: client, isCertain: completion != .failed(.uncertain), to: logger))
            }
        }
    }

    private static func calls(of request: Request) -> [Request.Call] {
        switch request.body {
        case .call(let call): [call]
        case .transaction(let steps, _): steps.compactMap { if case .call(let call) = $0 { call } else { nil } }
        default: []
        }
    }

    /// Checks the syntax too, because the reply to a transaction is not parsed.
    private static func isFlush(_ call: Request.Call) -> Bool {
        guard call.command.keys == .none, call.command.name == "flushall" || call.command.name == "flushdb" else {
            return false
        }
        return call.arguments.count == 1
            || call.arguments.count == 2 && ["async", "sync"].contains(call.arguments[1].keyword)
    }

    /// `+OK`, or the array of a transaction that ran.
    private static func isApplied(_ response: Response) -> Bool {
        switch response {
        case .reply(let reply), .selected(let reply, _):
            reply.starts(with: "+".utf8) || reply.starts(with: "*".utf8) && !reply.starts(with: "*-".utf8)
        default: false
        }
    }
}
