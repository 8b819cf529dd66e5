internal import KVProtocols

extension Key {
    /// Stands for the register among the proposals of a leader. No client can name it, because keys are not empty.
    static let register = Key(unchecked: [])

    /// Stands for the next tick among the keys that operations wait for. Clients' keys contain no NUL.
    static let nextTick = Key(unchecked: [0])

    var isRegister: Bool { bytes.isEmpty }
}
