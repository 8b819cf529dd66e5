/// The result of importing a batch of entries.
struct ImportOutcome: Sendable {
    var written = 0
    var present = 0
    var expired = 0
    /// The keys that exist with a different value, quoted for display.
    var different: [String] = []
    var failures: [String] = []
}
