import KVProtocols
import KVReplication
import KVTestSupport
import KVTransport
import KVPeers
import NIOCore

@testable import KVNode
@testable import KVSimulator

/// Gives some of the messages in a run extreme numbers and lengths. Those that a real decoder would reject stay intact.
final class MessageMutator {
    private static let numbers: [UInt64] = [
        0, 33, 0xFF, 0xFFFF, 0xFFFF_FFFF, CounterRange.plausibleLimit, CounterRange.limit - 1, UInt64(Int.max),
        .max - 1,
        .max,
    ]

    private(set) var changed = 0
    private var random: SplitMix64
    private let controller: ControllerHost

    init(seed: UInt64, controller: ControllerHost) {
        random = SplitMix64(seed: seed)
        self.controller = controller
    }

    func alter(_ heartbeat: Heartbeat) -> Heartbeat {
        guard chance(in: 4) else { return heartbeat }
        return counted(try? ExtremeJSON.mutate(heartbeat, using: &random)?.validated()) ?? heartbeat
    }

    func alter(_ reply: HeartbeatReply) -> HeartbeatReply {
        guard chance(in: 6) else { return reply }
        var full = reply
        if chance(in: 2) {
            full.map = controller.map
            full.map?.epoch += 1
        }
        if chance(in: 8) { full.fence = 1 }
        guard var extreme = counted(try? ExtremeJSON.mutate(full, using: &random)?.validated()) else { return reply }
        extreme.nextMilliseconds = Int(
            HeartbeatExchange.interval(configured: Scenario.heartbeatMilliseconds, requested: extreme.nextMilliseconds))
        return extreme
    }

    func alter(_ message: PeerMessage) -> [PeerMessage] {
        guard chance(in: 30) else { return [message] }
        let number = Self.numbers.randomElement(using: &random)!
        // Changed bytes would only break a record's checksum.
        if case .machine(let partition, let header, .accept(let key, let record)) = message, chance(in: 2) {
            var (version, expiry) = (record.version, record.expiresAt)
            switch Int.random(in: 0...2, using: &random) {
            case 0: version.ballot.counter = number
            case 1: version.sequence = number
            default: expiry = number
            }
            let forged = Record(key: key, version: version, value: record.value, expiresAt: expiry)
            changed += 1
            return [.machine(partition, header, chance(in: 2) ? .accept(key, forged) : .copy(key, forged))]
        }
        var position = 0
        let frame = PeerCodec.frame(of: [message], from: &position, allocator: ByteBufferAllocator())!
        var bytes = Array(frame.buffer.readableBytesView.dropFirst(5))
        let start = Int.random(in: 0..<min(bytes.count, chance(in: 2) ? 64 : .max), using: &random)
        for (index, shift) in zip(
            start..<bytes.count, stride(from: 0, to: [8, 32, 64, 64].randomElement(using: &random)!, by: 8))
        {
            bytes[index] = UInt8(truncatingIfNeeded: number >> UInt64(shift))
        }
        var decoded: [PeerMessage] = []
        guard (try? bytes.withUnsafeBytes { try PeerCodec.decode($0, into: &decoded) }) != nil else { return [message] }
        changed += 1
        return decoded
    }

    private func chance(in count: Int) -> Bool { Int.random(in: 0..<count, using: &random) == 0 }

    private func counted<Message>(_ message: Message?) -> Message? {
        if message != nil { changed += 1 }
        return message
    }
}
