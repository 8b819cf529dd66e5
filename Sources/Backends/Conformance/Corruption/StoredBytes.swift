import Glibc
public import KVProtocols

/// Corrupts stored values by editing a backend's files directly. The files must contain the value unencoded.
public enum StoredBytes {
    /// Flips one bit in the middle of every occurrence of `value` in the files below `directory`. All occurrences are
    /// changed because a backend may keep older copies of a page. This is the suite's default way to corrupt a record.
    /// - Throws: `ConformanceSkip` if the value does not occur, for example because the backend compresses it.
    @Sendable
    public static func flipBit(_ directory: String, _ key: Key, _ value: [UInt8]) throws {
        let occurrences = find(value, below: directory)
        guard !occurrences.isEmpty else { throw valueNotFound }
        for (file, offset) in occurrences {
            try write([value[value.count / 2] ^ 0x10], to: file, at: offset + value.count / 2)
        }
    }

    /// Swaps two stored values of the same length.
    /// - Throws: `ConformanceSkip` if either value is not found.
    static func swap(_ directory: String, _ first: [UInt8], _ second: [UInt8]) throws {
        precondition(first.count == second.count)
        let (firstOccurrences, secondOccurrences) = (find(first, below: directory), find(second, below: directory))
        guard !firstOccurrences.isEmpty, !secondOccurrences.isEmpty else { throw valueNotFound }
        for (file, offset) in firstOccurrences { try write(second, to: file, at: offset) }
        for (file, offset) in secondOccurrences { try write(first, to: file, at: offset) }
    }

    private static var valueNotFound: ConformanceSkip {
        ConformanceSkip("the backend's files do not contain the value verbatim (it is compressed, split or encrypted)")
    }

    private static func find(_ value: [UInt8], below directory: String) -> [(file: String, offset: Int)] {
        guard let first = value.first else { return [] }
        var result: [(file: String, offset: Int)] = []
        for file in FileTree.files(below: directory) {
            let content = FileTree.content(file)
            content.withUnsafeBytes { bytes in
                guard let base = bytes.baseAddress else { return }
                var offset = 0
                while offset + value.count <= bytes.count {
                    let searchLength = bytes.count - value.count - offset + 1
                    guard let found = memchr(base + offset, Int32(first), searchLength) else { return }
                    offset = UnsafeRawPointer(found) - base
                    if memcmp(base + offset, value, value.count) == 0 {
                        result.append((file, offset))
                        offset += value.count
                    } else {
                        offset += 1
                    }
                }
            }
        }
        return result
    }

    private static func write(_ bytes: [UInt8], to file: String, at offset: Int) throws {
        let descriptor = open(file, O_WRONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw ConformanceFailure("cannot inject corruption into \(file)") }
        defer { close(descriptor) }
        guard pwrite(descriptor, bytes, bytes.count, off_t(offset)) == bytes.count else {
            throw ConformanceFailure("cannot inject corruption into \(file)")
        }
    }
}
