import KVProtocols

/// The result of importing a batch of entries.
struct ImportOutcome: Sendable {
    var writtenCount = 0
    var alreadyPresentCount = 0
    var expiredCount = 0
    /// The keys that exist with a different value, quoted for display.
    var conflictingKeys: [String] = []
    var failures: [String] = []

    mutating func fail(_ entry: ImportEntry, _ reason: String) {
        failures.append("\(ImportReport.quoted(entry.key.bytes)): \(reason)")
    }
}
