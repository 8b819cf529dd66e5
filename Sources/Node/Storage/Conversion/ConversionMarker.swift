import KVProtocols

/// The content of the marker file `.kv/converting`: the source, the target and the state of a conversion. The file
/// stays in the new directory until the converted data is complete and in use, so that a different conversion cannot
/// mistake the partial copy for its own and resume it.
struct ConversionMarker: Equatable {
    /// The random ID of the data directory, which the converted directory keeps.
    var identity: UInt64
    /// The journal position up to which the source's data is copied. If a node runs on the source afterwards, the
    /// source's position becomes higher.
    var journalPosition: UInt64
    var sourceType: String
    var targetType: String
    var partitions: Int

    var text: String { "\(identity) \(journalPosition) \(sourceType) \(targetType) \(partitions)" }

    init(identity: UInt64, journalPosition: UInt64, sourceType: String, targetType: String, partitions: Int) {
        self.identity = identity
        self.journalPosition = journalPosition
        self.sourceType = sourceType
        self.targetType = targetType
        self.partitions = partitions
    }

    init?(_ text: String) {
        let fields = text.split(separator: " ", omittingEmptySubsequences: false)
        guard fields.count == 5, let identity = UInt64(fields[0]), let journalPosition = UInt64(fields[1]),
            let partitions = Int(fields[4])
        else { return nil }
        self.init(
            identity: identity, journalPosition: journalPosition, sourceType: String(fields[2]),
            targetType: String(fields[3]),
            partitions: partitions)
    }
}
