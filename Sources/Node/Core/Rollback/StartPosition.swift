/// The journal position that a node shows to the controller. The controller takes a position lower than the one it
/// remembers for a folder that was rolled back.
///
/// A start itself writes to the journal: the boot counter, and whatever happens while the controller is away. With
/// these writes an old copy could pass the remembered position. So the node shows the position that it found in the
/// folder until the controller has accepted this start.
struct StartPosition: Sendable {
    /// The journal's position before this process wrote anything.
    let found: UInt64
    private var isWelcome = false

    init(found: UInt64) { self.found = found }

    /// - Parameter durable: the journal's current position.
    func shown(_ durable: UInt64) -> UInt64 { isWelcome ? durable : found }

    mutating func welcomed() { isWelcome = true }
}
