internal import KVProtocols

extension Register {
    /// Whether the transport may send a promise with this register after later messages.
    var isLong: Bool { entries.reduce(0) { $0 + $1.bytes } >= 8 << 10 }
}

extension Key {
    /// Stands for the register among the proposals of a leader. No client can name it, because keys are not empty.
    static let register = Key(unchecked: [])

    /// Stands for the next tick among the keys that operations wait for. Clients' keys contain no NUL.
    static let nextTick = Key(unchecked: [0])

    var isRegister: Bool { bytes.isEmpty }
}
