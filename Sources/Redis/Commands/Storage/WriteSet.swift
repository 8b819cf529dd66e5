import KVProtocols

/// Writes that do not fit into one transaction. They are divided into steps, each of which is applied by a separate
/// transaction. Before any step is applied, every step is *staged*: stored under `!w/` in one or more records, called
/// parts.
package struct WriteSet {
    package typealias Write = (key: Key, value: RecordSet.Value?)

    /// The error for a part that cannot be read or decoded.
    package struct CorruptPart: Error {
        package let key: Key
        /// The version of the part's record; `nil` if the record is absent.
        package let version: Version?
    }

    private struct Step {
        var writes: [Write] = []
        var partCount: Int = 0
    }

    /// The space reserved for a part's header within a node's value limit.
    private static let headerBytes: Int = 64

    package let id: UInt64
    private let layout: KeyLayout
    private var firstStep: Int = 0
    private var steps: [Step] = []

    /// Divides the writes into steps. Deletes come first, because a full disk accepts them and they free space for the
    /// other writes. A step ends once it has `stepRecords` writes or at least `stepBytes` bytes, so its last write may
    /// take it over the size limit.
    package init(id: UInt64, _ writes: [Write], in layout: KeyLayout, stepRecords: Int, stepBytes: Int) {
        self.id = id
        self.layout = layout
        for isDelete in [true, false] {
            var size: Int = .max
            for write in writes where (write.value == nil) == isDelete {
                if size >= stepBytes || steps[steps.count - 1].writes.count >= stepRecords {
                    steps.append(Step())
                    size = 0
                }
                steps[steps.count - 1].writes.append(write)
                size += write.key.bytes.count + (write.value?.bytes.count ?? 0)
            }
        }
    }

    /// Reads the steps that the marker lists as not yet applied. A part never changes, so `source` cannot return an
    /// outdated version of it.
    /// - Throws: `CorruptPart`, or the errors of the source.
    package init(_ marker: WriteSetMarker, in layout: KeyLayout, from source: any RecordSource) throws {
        id = marker.id
        self.layout = layout
        firstStep = marker.steps.lowerBound
        for number in marker.remainingSteps {
            steps += repeatElement(Step(), count: number - stepNumbers.upperBound)
            steps.append(try read(step: number, from: source))
        }
    }

    package var stepNumbers: Range<Int> { firstStep..<firstStep + steps.count }

    /// Whether this is the marker's write set, and every step that remains to be applied has been read or staged.
    package func coversRemainingSteps(_ marker: WriteSetMarker) -> Bool {
        id == marker.id
            && marker.remainingSteps.allSatisfy { stepNumbers.contains($0) && steps[$0 - firstStep].partCount > 0 }
    }

    package func writes(of step: Int) -> [Write] { steps[step - firstStep].writes }

    /// The keys of the parts of a step that was read or staged.
    package func partKeys(of step: Int) -> [Key] { (0..<steps[step - firstStep].partCount).map { partKey(step, $0) } }

    /// Encodes a step, and returns the records of its parts.
    /// - Parameter partBytes: the maximum length of a record; at least 4 KiB.
    package mutating func stage(step: Int, partBytes: Int) -> [Write] {
        var bytes: Bytes = []
        for (key, value) in writes(of: step) {
            bytes.appendLengthPrefixed(Bytes(key.bytes[layout.prefix.count...]))
            bytes.append(value == nil ? 0 : 1)
            guard let value else { continue }
            bytes.appendVarint(value.expiresAt)
            bytes.appendLengthPrefixed(value.bytes)
        }
        let size: Int = partBytes - Self.headerBytes
        let count: Int = (bytes.count + size - 1) / size
        steps[step - firstStep].partCount = count
        return (0..<count).map { index in
            var part: Bytes = Envelope.header(.writeSet)
            part.appendCount(count)
            part += bytes[(index * size)...].prefix(size)
            return (partKey(step, index), RecordSet.Value(part))
        }
    }

    /// The reclaim task that deletes the parts of an uncommitted write set.
    package static func reclaimTask(id: UInt64, in layout: KeyLayout) -> Write {
        let task: ReclaimTask = ReclaimTask(.writeSet, id: id)
        return (task.key(in: layout), task.encoded)
    }

    private func partKey(_ step: Int, _ part: Int) -> Key {
        Key(unchecked: layout.writeSetPrefix(id) + "\(String(step, radix: 16))/\(String(part, radix: 16))".utf8)
    }

    private func read(step number: Int, from source: any RecordSource) throws -> Step {
        var (step, bytes, count): (Step, Bytes, Int) = (Step(), [], 1)
        while step.partCount < count {
            let recordKey: Key = partKey(number, step.partCount)
            let record: Record? = try source.read([recordKey]).first ?? nil
            step.partCount += 1
            do {
                var reader: ByteReader = try Envelope.open(record?.value ?? [], as: .writeSet)
                count = try reader.count()
                bytes += try reader.take(reader.remaining)
                if step.partCount >= count { step.writes = try decode(bytes) }
            } catch {
                throw CorruptPart(key: recordKey, version: record?.value == nil ? nil : record?.version)
            }
        }
        return step
    }

    private func decode(_ bytes: Bytes) throws -> [Write] {
        var (reader, writes): (ByteReader, [Write]) = (ByteReader(bytes), [])
        while reader.remaining > 0 {
            let key: Key = try Key(validating: layout.prefix + reader.lengthPrefixed())
            let expiresAt: UInt64? = try reader.byte() == 0 ? nil : reader.varint()
            writes.append((key, try expiresAt.map { RecordSet.Value(try reader.lengthPrefixed(), expiresAt: $0) }))
        }
        return writes
    }
}
