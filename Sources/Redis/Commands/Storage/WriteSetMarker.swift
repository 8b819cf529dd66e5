/// Takes the place of the root while a `WriteSet` is staged or applied. Every transaction of an executor compares the
/// root, so no other one can succeed in between.
package struct WriteSetMarker: Hashable, Sendable {
    /// A root with one numbered database, which older releases reject as corrupt.
    private static let header: Bytes = Envelope.header(.root) + [1]

    package let id: UInt64
    /// The steps that are committed and not yet applied. It is empty while they are staged.
    package var steps: Range<Int>
    /// The record that replaces the marker at the end, if any.
    package var root: Bytes?

    package init(id: UInt64, steps: Range<Int> = 0..<0, root: Bytes?) {
        (self.id, self.steps, self.root) = (id, steps, root)
    }

    package init?(stored: Bytes) {
        guard stored.starts(with: Self.header) else { return nil }
        var reader: ByteReader = ByteReader(stored, offset: Self.header.count)
        guard let id = try? reader.varint(), let first = try? reader.count(), let count = try? reader.count() else {
            return nil
        }
        self.init(
            id: id, steps: first..<first + count, root: reader.remaining > 0 ? Bytes(stored[reader.offset...]) : nil)
    }

    package var stored: Bytes {
        var bytes: Bytes = Self.header
        bytes.appendVarint(id)
        bytes.appendCount(steps.lowerBound)
        bytes.appendCount(steps.count)
        return bytes + (root ?? [])
    }

    /// The root that commands see while the marker stays.
    package var visibleRoot: Bytes { root ?? Root().stored }
}
