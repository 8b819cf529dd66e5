extension MachineSettings {
    /// The assumed throughput of a slow network and a busy disk.
    private static let bytesPerMillisecond = 8 << 10

    /// How long to wait for the response to a message with this many bytes of values before resending the message. The
    /// timeout grows with the size, because a large message that is resent too early delays all messages, including
    /// itself. Waiting longer costs little, because an open connection loses no messages.
    func resendTimeout(bytes: Int) -> UInt64 { retransmitTimeout + UInt64(max(0, bytes) / Self.bytesPerMillisecond) }
}
