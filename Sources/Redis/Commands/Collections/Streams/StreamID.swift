/// The ID of a stream entry.
struct StreamID: Comparable {
    static let min = StreamID(milliseconds: 0, sequence: 0)
    static let max = StreamID(milliseconds: .max, sequence: .max)
    static let invalidIDError = CommandError("Invalid stream ID specified as stream command argument")

    var milliseconds: UInt64
    var sequence: UInt64

    static func < (left: StreamID, right: StreamID) -> Bool {
        (left.milliseconds, left.sequence) < (right.milliseconds, right.sequence)
    }

    var next: StreamID? {
        guard self < .max else { return nil }
        return StreamID(milliseconds: milliseconds + (sequence == .max ? 1 : 0), sequence: sequence &+ 1)
    }

    var previous: StreamID? {
        guard self > .min else { return nil }
        return StreamID(milliseconds: milliseconds - (sequence == 0 ? 1 : 0), sequence: sequence &- 1)
    }

    var text: Bytes { Array("\(milliseconds)-\(sequence)".utf8) }

    /// The stored form: both numbers in big-endian order, so that the bytes sort like the IDs. This format is
    /// permanent.
    var stored: Bytes {
        var bytes = Bytes()
        bytes.appendFixed64(milliseconds)
        bytes.appendFixed64(sequence)
        return bytes
    }
}

extension StreamID {
    /// Decodes the `stored` form.
    /// - Throws: `MalformedBytes`.
    init(stored: Bytes) throws {
        var reader = ByteReader(stored)
        self.init(milliseconds: try reader.fixed64(), sequence: try reader.fixed64())
        guard reader.remaining == 0 else { throw MalformedBytes() }
    }

    /// Parses `MILLISECONDS` or `MILLISECONDS-SEQUENCE`.
    init(_ argument: Bytes, defaultSequence: UInt64 = 0) throws {
        guard argument.count <= 127 else { throw Self.invalidIDError }
        let parts = argument.split(separator: UInt8(ascii: "-"), maxSplits: 1, omittingEmptySubsequences: false)
        let numbers = try parts.map { part in
            guard let number = UInt64(Array(part.drop { $0 == 0x20 }).text) else { throw Self.invalidIDError }
            return number
        }
        self.init(milliseconds: numbers[0], sequence: numbers.count == 2 ? numbers[1] : defaultSequence)
    }

    /// Parses a range bound: an ID, `-` (the lowest ID), `+` (the highest ID), or an ID prefixed with `(`, which is
    /// exclusive.
    init(bound argument: Bytes, isUpper: Bool) throws {
        switch argument.first {
        case UInt8(ascii: "-") where argument.count == 1: self = .min
        case UInt8(ascii: "+") where argument.count == 1: self = .max
        case UInt8(ascii: "("):
            let excluded = try StreamID(Array(argument.dropFirst()), defaultSequence: isUpper ? .max : 0)
            guard let id = isUpper ? excluded.previous : excluded.next else {
                throw CommandError("invalid \(isUpper ? "end" : "start") ID for the interval")
            }
            self = id
        default: try self.init(argument, defaultSequence: isUpper ? .max : 0)
        }
    }
}
