/// A key's hash slot: the CRC16 (XMODEM) of the key, or of its `{tag}`, modulo 16384, as in Redis Cluster. Source: the
/// Redis Cluster specification, key distribution model and hash tags.
public struct Slot: RawRepresentable, Hashable, Comparable, Sendable {
    public static let count = 16384

    public let rawValue: UInt16

    public init(rawValue: UInt16) { self.rawValue = rawValue }

    /// Computes the slot of a key. O(key length).
    public init(of key: Key) {
        let tag = Slot.tag(of: key.bytes) ?? key.bytes.indices
        rawValue = Slot.crc16(key.bytes[tag]) % UInt16(Slot.count)
    }

    /// The partition that contains this slot. `partitions` is the partition count, a power of two from 1 to 16384.
    public func partition(of partitions: Int) -> PartitionID {
        PartitionID(UInt16(Int(rawValue) / (Slot.count / partitions)))
    }

    /// The indexes of the partitions that can hold keys with this prefix: one if the prefix has a complete hash tag,
    /// and otherwise all. `partitions` is the partition count. O(prefix length).
    package static func partitions(matching prefix: [UInt8], of partitions: Int) -> Range<Int> {
        guard tag(of: prefix) != nil else { return 0..<partitions }
        let only = Int(Key(unchecked: prefix).partition(of: partitions).rawValue)
        return only..<only + 1
    }

    public static func < (left: Slot, right: Slot) -> Bool { left.rawValue < right.rawValue }

    /// The bytes between the first `{` and the first `}` after it, if there are any.
    private static func tag(of bytes: [UInt8]) -> Range<Int>? {
        guard let open = bytes.firstIndex(of: UInt8(ascii: "{")),
            let close = bytes[(open + 1)...].firstIndex(of: UInt8(ascii: "}")), close > open + 1
        else { return nil }
        return open + 1..<close
    }

    private static func crc16(_ bytes: ArraySlice<UInt8>) -> UInt16 {
        var crc: UInt16 = 0
        for byte in bytes {
            crc = crc << 8 ^ table[Int(UInt8(truncatingIfNeeded: crc >> 8) ^ byte)]
        }
        return crc
    }

    private static let table: [UInt16] = (0..<256).map { index in
        var crc = UInt16(index) << 8
        for _ in 0..<8 {
            crc = crc & 0x8000 != 0 ? crc << 1 ^ 0x1021 : crc << 1
        }
        return crc
    }
}

extension Key {
    /// The partition that contains this key, given the partition count.
    public func partition(of partitions: Int) -> PartitionID {
        Slot(of: self).partition(of: partitions)
    }
}
