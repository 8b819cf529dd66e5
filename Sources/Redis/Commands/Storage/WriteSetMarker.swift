/// A marker that replaces a Redis database's root record while a `WriteSet` is staged or applied. Every transaction of
/// an executor requires the root record to be unchanged, so no unrelated transaction can succeed while the marker is
/// stored.
package struct WriteSetMarker: Hashable, Sendable {
    /// The marker's first bytes. They look like the start of a root record that has only one numbered database, so
    /// older releases, which do not know markers, reject the record as corrupt.
    private static let header: Bytes = Envelope.header(.root) + [1]

    package let id: UInt64
    /// The numbers of the steps from the first unapplied step to the last step. The range is empty while the write set
    /// is being staged, and is set when the write set is committed.
    package private(set) var steps: Range<Int>
    /// The encoded root record that the marker stands in for, if there is one. It replaces the marker when the write
    /// set is finished.
    package var root: Bytes?
    /// The exceptions to applying all steps completely and in order, by step number. A non-empty value is a bitmap of
    /// the step's writes that later commands have superseded. An empty value means that the step has already been
    /// applied, ahead of an earlier step.
    private var exceptions: [Int: Bytes] = [:]

    package init(id: UInt64, steps: Range<Int> = 0..<0, root: Bytes?) {
        self.id = id
        self.steps = steps
        self.root = root
    }

    package init?(encoded: Bytes) {
        guard encoded.starts(with: Self.header) else { return nil }
        var reader: ByteReader = ByteReader(encoded, offset: Self.header.count)
        guard let id = try? reader.varint(), let first = try? reader.count(), let count = try? reader.count(),
            let exceptionCount = try? reader.count()
        else { return nil }
        self.init(id: id, steps: first..<first + count, root: nil)
        for _ in 0..<exceptionCount {
            guard let step = try? reader.count(), let bits = try? reader.lengthPrefixed(), steps.contains(step),
                step > first || !bits.isEmpty
            else { return nil }
            exceptions[step] = bits
        }
        root = reader.remaining > 0 ? Bytes(encoded[reader.offset...]) : nil
    }

    package var encoded: Bytes {
        var bytes: Bytes = Self.header
        bytes.appendVarint(id)
        for count in [steps.lowerBound, steps.count, exceptions.count] { bytes.appendCount(count) }
        for (step, bits) in exceptions.sorted(by: { $0.key < $1.key }) {
            bytes.appendCount(step)
            bytes.appendLengthPrefixed(bits)
        }
        return bytes + (root ?? [])
    }

    /// The root that commands see while the marker is stored.
    package var visibleRoot: Bytes { root ?? Root().encoded }

    package var remainingSteps: some Collection<Int> { steps.lazy.filter { exceptions[$0]?.isEmpty != true } }

    /// Whether the write with this index in its step has yet to be applied.
    package func isPending(write index: Int, of step: Int) -> Bool {
        guard let bits = exceptions[step] else { return steps.contains(step) }
        return !bits.isEmpty && (index / 8 >= bits.count || bits[index / 8] & (1 << (index % 8)) == 0)
    }

    /// Marks a pending write as superseded, so that it is never applied. Store the marker in the transaction that
    /// writes or deletes that write's key.
    package mutating func supersede(write index: Int, of step: Int) {
        var bits: Bytes = exceptions[step] ?? []
        bits += repeatElement(0, count: max(index / 8 + 1 - bits.count, 0))
        bits[index / 8] |= 1 << (index % 8)
        exceptions[step] = bits
    }

    /// Marks a step as applied. No two steps have a key in common, so they can be applied in any order.
    package mutating func markApplied(_ step: Int) {
        exceptions[step] = []
        while let first = steps.first, exceptions[first]?.isEmpty == true {
            (steps, exceptions[first]) = (steps.dropFirst(), nil)
        }
    }
}
