import KVDocuments
import KVEssentials
import KVProtocols

/// A health reason: a stable code for scripts and a message for operators.
struct Reason {
    let code: ReasonCode
    let message: String
    let node: String?

    init(_ code: ReasonCode, _ message: String, node: String? = nil) {
        self.code = code
        self.message = message
        self.node = node
    }

    static func heartbeatMissing(_ milliseconds: Int) -> Reason {
        Reason(.heartbeatMissing, "It has sent no heartbeat for \(Wording.duration(milliseconds)).")
    }
}

extension ReasonCode {
    init(_ condition: NodeCondition.Code) { self.init(rawValue: condition.rawValue) }
}

extension NodeDocument {
    init(name: String, state: State, because reasons: [Reason], weight: Int) {
        self.init(name: name, state: state, reasons: reasons.map(\.message), weight: weight)
        reasonCodes = reasons.map(\.code)
    }
}
