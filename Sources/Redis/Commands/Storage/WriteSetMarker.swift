/// Takes the place of the root while a `WriteSet` is staged or applied. Every transaction of an executor compares the
/// root, so no other one can succeed in between.
package struct WriteSetMarker: Hashable, Sendable {
    /// A root with one numbered database, which older releases reject as corrupt.
    private static let header: Bytes = Envelope.header(.root) + [1]

    package let id: UInt64
    /// The committed steps, from the first that is not yet applied. It is empty while they are staged.
    package private(set) var steps: Range<Int>
    /// The record that replaces the marker at the end, if any.
    package var root: Bytes?
    /// By step, a bit for each write that a later command has superseded, or no bytes if the step was applied early.
    private var exceptions: [Int: Bytes] = [:]

    package init(id: UInt64, steps: Range<Int> = 0..<0, root: Bytes?) {
        self.id = id
        self.steps = steps
        self.root = root
    }

    package init?(stored: Bytes) {
        guard stored.starts(with: Self.header) else { return nil }
        var reader: ByteReader = ByteReader(stored, offset: Self.header.count)
        guard let id = try? reader.varint(), let first = try? reader.count(), let count = try? reader.count(),
            let exceptionCount = try? reader.count()
        else { return nil }
        self.init(id: id, steps: first..<first + count, root: nil)
        for _ in 0..<exceptionCount {
            guard let step = try? reader.count(), let bits = try? reader.sized(), steps.contains(step),
                step > first || !bits.isEmpty
            else { return nil }
            exceptions[step] = bits
        }
        root = reader.remaining > 0 ? Bytes(stored[reader.offset...]) : nil
    }

    package var stored: Bytes {
        var bytes: Bytes = Self.header
        bytes.appendVarint(id)
        for count in [steps.lowerBound, steps.count, exceptions.count] { bytes.appendCount(count) }
        for (step, bits) in exceptions.sorted(by: { $0.key < $1.key }) {
            bytes.appendCount(step)
            bytes.appendSized(bits)
        }
        return bytes + (root ?? [])
    }

    /// The root that commands see while the marker stays.
    package var visibleRoot: Bytes { root ?? Root().stored }

    package var remainingSteps: some Collection<Int> { steps.lazy.filter { exceptions[$0]?.isEmpty != true } }

    /// Whether the write with this index in its step has yet to be applied.
    package func isPending(write index: Int, of step: Int) -> Bool {
        guard let bits = exceptions[step] else { return steps.contains(step) }
        return !bits.isEmpty && (index / 8 >= bits.count || bits[index / 8] & (1 << (index % 8)) == 0)
    }

    /// Drops a pending write. Store the marker in the transaction that writes or deletes its key.
    package mutating func supersede(write index: Int, of step: Int) {
        var bits: Bytes = exceptions[step] ?? []
        bits += repeatElement(0, count: max(index / 8 + 1 - bits.count, 0))
        bits[index / 8] |= 1 << (index % 8)
        exceptions[step] = bits
    }

    /// No two steps have a key in common, so they can be applied in any order.
    package mutating func noteApplied(_ step: Int) {
        exceptions[step] = []
        while let first = steps.first, exceptions[first]?.isEmpty == true {
            (steps, exceptions[first]) = (steps.dropFirst(), nil)
        }
    }
}
