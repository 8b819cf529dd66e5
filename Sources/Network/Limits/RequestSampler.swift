internal import KVSystem
internal import Synchronization

/// Keeps a bounded, uniform sample of the operations that a node's clients have requested in the last seconds, for
/// `kv top`. Thread-safe.
///
/// Each operation draws a pseudo-random ticket, and is kept if the ticket is a multiple of the current second's
/// *stride*. The stride doubles whenever that second's samples exceed their limit, so a quiet node keeps every
/// operation, and a busy node spends a few instructions on most.
package final class RequestSampler: Sendable {
    package struct Sample: Hashable, Sendable {
        package enum Subject: Hashable, Sendable {
            case key
            /// A listing, count, watch or other request for all keys with a prefix.
            case prefix
            /// A Redis command, with its key in the stored form. `bytes` is the database's prefix.
            case redis(key: [UInt8])
        }

        package let bytes: [UInt8]
        package let subject: Subject
        package let isWrite: Bool
        /// The name of the client's token; empty without authentication.
        package let token: String
        /// See `Grant.address`.
        package let address: String

        package init(_ bytes: [UInt8], _ subject: Subject, isWrite: Bool, token: String, address: String) {
            // A prefix can be much longer than any key.
            self.bytes = bytes.count > 512 ? Array(bytes[..<512]) : bytes
            self.subject = subject
            self.isWrite = isWrite
            self.token = token
            self.address = address
        }
    }

    private struct Second {
        var number: UInt64 = 0
        /// The number of operations that each sample stands for; a power of two.
        var stride: UInt64 = 1
        var samples: [(ticket: UInt64, sample: Sample)] = []
    }

    /// The number of whole seconds that the samples cover, in addition to the current one.
    package static let windowSeconds: Int = 10
    package static let maximumSamplesPerSecond: Int = 256
    /// At least one in this many operations reads the clock, so that the stride falls soon after a burst.
    private static let maximumUncheckedStride: UInt64 = 16

    package let interactiveLoad: InteractiveLoad

    private let now: @Sendable () -> UInt64
    private let operationCount = Atomic<UInt64>(0)
    /// A ticket with one of these bits is certainly not kept.
    private let rejectedBits = Atomic<UInt64>(0)
    private let seconds = Mutex([Second](repeating: Second(), count: windowSeconds + 1))

    /// - Parameter now: a monotonic clock, in milliseconds.
    package init(now: @escaping @Sendable () -> UInt64 = { Clocks.monotonicMilliseconds() }) {
        self.now = now
        interactiveLoad = InteractiveLoad(now: now)
    }

    /// Counts an operation. `sample` is evaluated only if the operation is kept.
    package func record(_ sample: @autoclosure () -> Sample) {
        // SplitMix64's finalizer, so that a client's regular pattern of requests cannot coincide with the stride.
        var ticket: UInt64 = operationCount.wrappingAdd(0x9E37_79B9_7F4A_7C15, ordering: .relaxed).newValue
        ticket = (ticket ^ ticket >> 30) &* 0xBF58_476D_1CE4_E5B9
        ticket = (ticket ^ ticket >> 27) &* 0x94D0_49BB_1331_11EB
        ticket ^= ticket >> 31
        if ticket & rejectedBits.load(ordering: .relaxed) == 0 { offer(ticket, sample) }
    }

    /// The recent samples, each with the number of operations per second that it stands for.
    package func recentSamples() -> [(sample: Sample, rate: Double)] {
        let time: UInt64 = now()
        let elapsed: Double = Double(Self.windowSeconds) + Double(time % 1_000) / 1_000
        return seconds.locked { $0 }.filter { $0.number + UInt64(Self.windowSeconds) >= time / 1_000 }.flatMap {
            second in
            second.samples.map { ($0.sample, Double(second.stride) / elapsed) }
        }
    }

    @inline(never)
    private func offer(_ ticket: UInt64, _ sample: () -> Sample) {
        let number: UInt64 = now() / 1_000
        seconds.locked { seconds in
            let index = Int(number % UInt64(seconds.count))
            if seconds[index].number < number {
                let previous: Second = seconds[(index + seconds.count - 1) % seconds.count]
                // Expect as many operations as in the previous second, instead of sampling all of the first ones.
                let expected: UInt64 =
                    previous.number + 1 == number ? UInt64(previous.samples.count) * previous.stride : 0
                seconds[index] = Second(number: number)
                while seconds[index].stride * UInt64(Self.maximumSamplesPerSecond) < expected {
                    seconds[index].stride *= 2
                }
            }
            if ticket % seconds[index].stride == 0 { seconds[index].samples.append((ticket, sample())) }
            while seconds[index].samples.count > Self.maximumSamplesPerSecond {
                let stride: UInt64 = 2 * seconds[index].stride
                seconds[index].stride = stride
                seconds[index].samples.removeAll { $0.ticket % stride != 0 }
            }
            rejectedBits.store(min(seconds[index].stride, Self.maximumUncheckedStride) - 1, ordering: .relaxed)
        }
    }
}
