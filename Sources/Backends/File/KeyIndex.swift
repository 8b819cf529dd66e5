import Glibc
import KVProtocols

/// The keys of one partition in ascending order, each with the location of its record. The index is a list of chunks,
/// each of which packs its keys into one byte array, so that a key costs its own length plus about 5 bytes.
///
/// A lookup is O(log n). An insertion or removal moves at most the bytes of one chunk.
struct KeyIndex {
    /// Where a key's record is stored.
    enum Location: Hashable {
        /// A file directly in the data directory.
        case value
        /// A file in the hidden tombstone directory.
        case tombstone
    }

    private static let maximumChunkKeys = 256

    /// The chunks in ascending order. No chunk is empty.
    private var chunks: [Chunk] = []
    private(set) var count = 0
    private(set) var tombstoneCount = 0

    func location(of key: Key) -> Location? {
        let chunk = chunkIndex(for: key)
        guard chunk < chunks.count else { return nil }
        let position = chunks[chunk].lowerBound(of: key)
        return chunks[chunk].holds(key, at: position) ? chunks[chunk].location(at: position) : nil
    }

    /// Records the key's location.
    /// - Returns: the previous location, if the key was present.
    @discardableResult
    mutating func set(_ key: Key, _ location: Location) -> Location? {
        if chunks.isEmpty { chunks.append(Chunk()) }
        let chunk = chunkIndex(for: key)
        let position = chunks[chunk].lowerBound(of: key)
        if chunks[chunk].holds(key, at: position) {
            let previous = chunks[chunk].location(at: position)
            if previous != location {
                chunks[chunk].setLocation(location, at: position)
                tombstoneCount += location == .tombstone ? 1 : -1
            }
            return previous
        }
        chunks[chunk].insert(key, location, at: position)
        count += 1
        if location == .tombstone { tombstoneCount += 1 }
        if chunks[chunk].count > KeyIndex.maximumChunkKeys {
            chunks.insert(chunks[chunk].splitUpperHalf(), at: chunk + 1)
        }
        return nil
    }

    /// - Returns: the location of the removed key, if it was present.
    @discardableResult
    mutating func remove(_ key: Key) -> Location? {
        let chunk = chunkIndex(for: key)
        guard chunk < chunks.count else { return nil }
        let position = chunks[chunk].lowerBound(of: key)
        guard chunks[chunk].holds(key, at: position) else { return nil }
        let previous = chunks[chunk].location(at: position)
        chunks[chunk].remove(at: position)
        count -= 1
        if previous == .tombstone { tombstoneCount -= 1 }
        if chunks[chunk].count == 0 { chunks.remove(at: chunk) }
        return previous
    }

    /// Returns up to `limit` keys that start with `prefix` and sort after `after`. `isLast` is `true` if there are no
    /// more such keys.
    func page(after: Key?, prefix: [UInt8], limit: Int) -> (keys: [Key], isLast: Bool) {
        let start = after.map { max($0, Key(unchecked: prefix)) } ?? Key(unchecked: prefix)
        var chunk = chunkIndex(for: start)
        guard chunk < chunks.count else { return ([], true) }
        var position = chunks[chunk].lowerBound(of: start)
        var keys: [Key] = []
        while chunk < chunks.count {
            while position < chunks[chunk].count {
                let key = chunks[chunk].key(at: position)
                guard key.hasPrefix(prefix) else { return (keys, true) }
                if key != after {
                    guard keys.count < limit else { return (keys, false) }
                    keys.append(key)
                }
                position += 1
            }
            chunk += 1
            position = 0
        }
        return (keys, true)
    }

    /// About `limit` keys spread evenly, for estimates.
    func sample(_ limit: Int) -> [(key: Key, location: Location)] {
        guard count > 0, limit > 0 else { return [] }
        let step = max(1, chunks.count / limit)
        return stride(from: 0, to: chunks.count, by: step).flatMap { index in
            let chunk = chunks[index]
            let sampleCount = min(chunk.count, max(1, limit / chunks.count))
            let positions = (0..<sampleCount).map { (2 * $0 + 1) * chunk.count / (2 * sampleCount) }
            return positions.map { (key: chunk.key(at: $0), location: chunk.location(at: $0)) }
        }
    }

    /// The position of the last chunk whose first key is at most `key`; 0 if there is no such chunk.
    private func chunkIndex(for key: Key) -> Int {
        var low = 0
        var high = chunks.count
        while low < high {
            let middle = (low + high) / 2
            if chunks[middle].compareKey(0, with: key) <= 0 { low = middle + 1 } else { high = middle }
        }
        return max(0, low - 1)
    }
}

/// Keys packed into one byte array.
private struct Chunk {
    private var bytes: [UInt8] = []
    /// One entry per key. The lowest bit is set for a tombstone, and the other bits hold the key's end offset in
    /// `bytes`.
    private var ends: [UInt32] = []

    var count: Int { ends.count }

    private func range(_ position: Int) -> Range<Int> {
        (position == 0 ? 0 : Int(ends[position - 1] >> 1))..<Int(ends[position] >> 1)
    }

    func key(at position: Int) -> Key { Key(unchecked: Array(bytes[range(position)])) }

    func location(at position: Int) -> KeyIndex.Location { ends[position] & 1 == 0 ? .value : .tombstone }

    mutating func setLocation(_ location: KeyIndex.Location, at position: Int) {
        ends[position] = ends[position] & ~1 | (location == .tombstone ? 1 : 0)
    }

    /// Compares the key at `position` with `key`. Like `memcmp`, returns a negative number, zero or a positive number
    /// if the stored key is less than, equal to or greater than `key`.
    func compareKey(_ position: Int, with key: Key) -> Int {
        guard position < count else { return 1 }
        let range = range(position)
        let order = bytes.withUnsafeBytes { stored in
            key.bytes.withUnsafeBytes { other in
                guard let left = stored.baseAddress, let right = other.baseAddress else { return 0 }
                return Int(memcmp(left + range.lowerBound, right, min(range.count, other.count)))
            }
        }
        return order != 0 ? order : range.count - key.bytes.count
    }

    func holds(_ key: Key, at position: Int) -> Bool {
        position < count && compareKey(position, with: key) == 0
    }

    func lowerBound(of key: Key) -> Int {
        var low = 0
        var high = count
        while low < high {
            let middle = (low + high) / 2
            if compareKey(middle, with: key) < 0 { low = middle + 1 } else { high = middle }
        }
        return low
    }

    mutating func insert(_ key: Key, _ location: KeyIndex.Location, at position: Int) {
        let start = position == 0 ? 0 : Int(ends[position - 1] >> 1)
        bytes.insert(contentsOf: key.bytes, at: start)
        ends.insert(UInt32(start) << 1, at: position)
        for index in position..<ends.count { ends[index] += UInt32(key.bytes.count) << 1 }
        setLocation(location, at: position)
    }

    mutating func remove(at position: Int) {
        let range = range(position)
        bytes.removeSubrange(range)
        ends.remove(at: position)
        for index in position..<ends.count { ends[index] -= UInt32(range.count) << 1 }
    }

    mutating func splitUpperHalf() -> Chunk {
        let middle = count / 2
        let start = Int(ends[middle - 1] >> 1)
        var upper = Chunk()
        upper.bytes = Array(bytes[start...])
        upper.ends = ends[middle...].map { $0 - UInt32(start) << 1 }
        bytes.removeSubrange(start...)
        ends.removeSubrange(middle...)
        return upper
    }
}
