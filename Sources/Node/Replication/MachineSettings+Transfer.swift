extension MachineSettings {
    /// The assumed throughput of a slow network and a busy disk.
    private static let bytesPerMillisecond = 8 << 10

    /// How long to wait for the response to a message with this many bytes of values before resending it. An open
    /// connection loses nothing, and a large message that is resent too early delays all messages, including itself.
    func resendTimeout(bytes: Int) -> UInt64 { retransmit + UInt64(max(0, bytes) / Self.bytesPerMillisecond) }
}
