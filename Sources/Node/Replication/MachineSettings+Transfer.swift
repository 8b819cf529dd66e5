extension MachineSettings {
    /// The assumed throughput of a slow network and a busy disk.
    private static let bytesPerMillisecond = 8 << 10

    /// How long to wait for the response to a message with this many bytes of values before resending the message. The
    /// timeout grows with the size, because a large message that is resent too early delays all messages, including
    /// itself. Waiting longer costs little, because an open connection loses no messages.
    func resendTimeout(bytes: Int) -> UInt64 { retransmitTimeout + UInt64(max(0, bytes) / Self.bytesPerMillisecond) }

    /// Makes the machine wait `factor` times as long for its peers. The interval of heartbeats stays the same, so that
    /// a peer with a lower factor does not start elections.
    package mutating func scaleTimeouts(by factor: Int) {
        electionTimeout *= UInt64(factor)
        retransmitTimeout *= UInt64(factor)
    }
}
