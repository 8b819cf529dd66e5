import KVProtocols
import KVRedisCommands
import KVRedisExecutor
import KVSecurity
import Logging

/// Records FLUSHALL and FLUSHDB in the audit trail.
struct FlushCommandAudit {
    let trail: AuditTrail
    let database: String
    let logger: Logger

    static func mayFlush(_ request: Request) -> Bool {
        switch request.body {
        case .call(let call): mayFlush(call)
        case .transaction(let steps, _):
            steps.contains { if case .call(let call) = $0 { mayFlush(call) } else { false } }
        default: false
        }
    }

    /// Records the flushes that took effect, or may have. A script's flushes are known only from its response.
    /// - Returns: whether there were any flushes.
    func record(_ requests: [Request], _ completion: Completion, token: String?, client: String) -> Bool {
        let flushedDatabases: [Int?] =
            switch completion {
            case .responses(let responses): zip(requests, responses).flatMap(Self.flushes)
            case .failed(let failure): failure == .uncertain ? requests.flatMap(Self.flushes) : []
            }
        for number in flushedDatabases {
            trail.enqueue(
                AuditTrail.log(
                    number == nil ? "redis.flushall" : "redis.flushdb",
                    target: "database=\(database)" + (number.map { " db=\($0)" } ?? ""), token: token, client: client,
                    outcome: completion == .failed(.uncertain) ? .unknown : .ok, to: logger))
        }
        return !flushedDatabases.isEmpty
    }

    private static func flushes(of request: Request, _ response: Response) -> [Int?] {
        if case .flushed(let scriptFlushes, let inner) = response {
            return flushes(of: request, inner) + scriptFlushes.databases
        }
        return isApplied(response) ? flushes(of: request) : []
    }

    /// Returns one element for each flush in the request: the database number for FLUSHDB, or `nil` for FLUSHALL.
    private static func flushes(of request: Request) -> [Int?] {
        var (number, flushedDatabases): (Int, [Int?]) = (request.database, [])
        for call in calls(of: request) {
            if call.command.name == "select" { number = (try? call.arguments[1].databaseNumber()) ?? number }
            if isFlush(call) { flushedDatabases.append(call.command.name == "flushdb" ? number : nil) }
        }
        return flushedDatabases
    }

    private static func mayFlush(_ call: Request.Call) -> Bool {
        call.command.name == "eval" || call.command.name == "evalsha" || isFlush(call)
    }

    private static func calls(of request: Request) -> [Request.Call] {
        switch request.body {
        case .call(let call): [call]
        case .transaction(let steps, _): steps.compactMap { if case .call(let call) = $0 { call } else { nil } }
        default: []
        }
    }

    /// Whether the call is a valid FLUSHALL or FLUSHDB. The syntax is checked here, because the audit does not parse a
    /// transaction's reply to see which of its commands failed.
    private static func isFlush(_ call: Request.Call) -> Bool {
        guard call.command.keys == .none, call.command.name == "flushall" || call.command.name == "flushdb" else {
            return false
        }
        return call.arguments.count == 1
            || call.arguments.count == 2 && ["async", "sync"].contains(call.arguments[1].keyword)
    }

    /// Whether the response is `+OK`, or the array of a transaction that ran.
    private static func isApplied(_ response: Response) -> Bool {
        switch response {
        case .reply(let reply), .selected(let reply, _):
            reply.starts(with: "+".utf8) || reply.starts(with: "*".utf8) && !reply.starts(with: "*-".utf8)
        default: false
        }
    }
}
