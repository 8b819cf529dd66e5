/// The journal position that a node reports to the controller. If it is lower than the position that the controller
/// remembers, the controller concludes that the data directory was rolled back.
///
/// A start itself writes to the journal: the boot counter, and any activity while the controller is unreachable. With
/// these writes, an old copy could pass the remembered position. Until the controller has accepted this start, the node
/// therefore reports the position that it found in the data directory.
struct StartPosition: Sendable {
    /// The journal's position before this process wrote anything.
    let positionAtStart: UInt64
    private var isConfirmedByController = false

    init(positionAtStart: UInt64) { self.positionAtStart = positionAtStart }

    /// The position to report.
    /// - Parameter durable: the journal's current position.
    func positionToReport(_ durable: UInt64) -> UInt64 { isConfirmedByController ? durable : positionAtStart }

    mutating func recordControllerConfirmation() { isConfirmedByController = true }
}
