/// The nonzero registers of a sparse HyperLogLog.
///
/// The encoding is a sequence of runs that cover all registers. `00LLLLLL` and `01LLLLLL LLLLLLLL` are runs of zeros,
/// and `1VVVVVLL` is a run of another value. The L bits hold the run's length minus one, and the V bits hold its value
/// minus one.
struct SparseRegisters {
    typealias Register = (index: UInt16, value: UInt8)

    static let maximumValue: UInt8 = 32

    /// The registers, sorted by index.
    private(set) var registers: [Register] = []

    init() {}

    /// Decodes the runs.
    /// - Throws: `HyperLogLog.corruptionError`.
    init(_ stored: ArraySlice<UInt8>) throws {
        var (remaining, index): (ArraySlice<UInt8>, Int) = (stored, 0)
        while let code = remaining.popFirst() {
            var lengthMinusOne: Int = Int(code & (code < 0x80 ? 0x3F : 0x03))
            if code >> 6 == 1 {
                guard let low = remaining.popFirst() else { throw HyperLogLog.corruptionError }
                lengthMinusOne = lengthMinusOne << 8 | Int(low)
            }
            guard index + lengthMinusOne < HyperLogLog.registerCount else { throw HyperLogLog.corruptionError }
            if code >= 0x80 {
                for offset in 0...lengthMinusOne { registers.append((UInt16(index + offset), (code >> 2 & 0x1F) + 1)) }
            }
            index += lengthMinusOne + 1
        }
        guard index == HyperLogLog.registerCount else { throw HyperLogLog.corruptionError }
    }

    /// The cost of decoding or encoding this many bytes, in the units of `Work`.
    static func work(bytes: Int) -> Int { 8 * bytes }

    var encoded: Bytes {
        var (output, nextIndex, previousValue): (Bytes, Int, UInt8) = ([], 0, 0)
        for register in registers {
            let gap: Int = Int(register.index) - nextIndex
            Self.append(zeros: gap, to: &output)
            if gap == 0, register.value == previousValue, output[output.count - 1] & 0x03 < 3 {
                output[output.count - 1] += 1
            } else {
                output.append(0x80 | (register.value - 1) << 2)
            }
            (nextIndex, previousValue) = (Int(register.index) + 1, register.value)
        }
        Self.append(zeros: HyperLogLog.registerCount - nextIndex, to: &output)
        return output
    }

    /// Raises a register to `value` if it is lower. Returns whether the register changed.
    /// - Parameter value: from 1 to `maximumValue`.
    mutating func raise(_ index: Int, to value: UInt8) -> Bool {
        var (low, high): (Int, Int) = (0, registers.count)
        while low < high {
            let middle: Int = (low + high) / 2
            if Int(registers[middle].index) < index { low = middle + 1 } else { high = middle }
        }
        if low == registers.count || Int(registers[low].index) != index {
            registers.insert((UInt16(index), 0), at: low)
        }
        guard value > registers[low].value else { return false }
        registers[low].value = value
        return true
    }

    private static func append(zeros: Int, to output: inout Bytes) {
        guard zeros > 0 else { return }
        if zeros > 64 { output.append(0x40 | UInt8((zeros - 1) >> 8)) }
        output.append(UInt8(truncatingIfNeeded: zeros - 1))
    }
}
