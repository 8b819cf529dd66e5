import KVProtocols

/// Yields unique record numbers in ascending order: every `step`th number in `next..<end`. If each server holds only
/// some of the records, each server has its own cursor, which skips the other servers' records.
struct LoadCursor: Sendable {
    private(set) var next: Int
    let step: Int
    let end: Int

    /// Advances the cursor past the next record that the server holds.
    /// - Returns: the next number that satisfies `isHeld`; `nil` if none is left.
    mutating func take(where isHeld: (Int) -> Bool) -> Int? {
        while next < end {
            let number = next
            next += step
            if isHeld(number) { return number }
        }
        return nil
    }
}

/// The records that a server holds.
struct LoadServerRecords: Sendable {
    /// The server's ranges of slots; `nil` if every server serves every record.
    let slots: [ClosedRange<UInt16>]?
    let keys: LoadKeys

    func contains(_ number: Int) -> Bool {
        guard let slots else { return true }
        let slot = LoadServerRecords.slot(of: number, keys)
        return slots.contains { $0.contains(slot) }
    }

    static func slot(of number: Int, _ keys: LoadKeys) -> UInt16 {
        Slot(of: Key(unchecked: keys.key(number))).rawValue
    }
}
