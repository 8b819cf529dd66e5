/// The result of importing a batch of entries.
struct ImportOutcome: Sendable {
    var writtenCount = 0
    var alreadyPresentCount = 0
    var expiredCount = 0
    /// The keys that exist with a different value, quoted for display.
    var conflictingKeys: [String] = []
    var failures: [String] = []
}
