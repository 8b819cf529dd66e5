import Foundation
import KVTestSupport
import KVProtocols
import NIOCore
import Testing

@testable import KVTransport
import KVPeers

/// Checks that the frames that released versions sent to their peers are read, and written again byte for byte. See
/// `Tests/Releases/README.md`.
@Suite struct GoldenFrameTests {
    /// A line of a file: a descriptive name, and the whole frame in hexadecimal.
    struct Golden {
        var name: String
        var bytes: [UInt8]

        init(line: Substring) throws {
            let parts = line.split(separator: " ")
            name = String(try #require(parts.first))
            let digits = Array(try #require(parts.last).utf8)
            bytes = try stride(from: 0, to: digits.count, by: 2).map { index in
                try #require(UInt8(String(decoding: digits[index..<index + 2], as: UTF8.self), radix: 16))
            }
        }
    }

    private static func directory(_ level: Int) -> URL {
        Repository.releases.appending(path: "level-\(level)")
    }

    private static func frames(at path: String) throws -> [Golden] {
        try String(contentsOfFile: path, encoding: .utf8).split(separator: "\n").map(Golden.init)
    }

    private static func messages(_ level: Int) throws -> [Golden] {
        try frames(at: directory(level).appending(path: "messages.txt").path)
    }

    /// The same frame, encoded again from the decoded content.
    private func again(_ golden: Golden, level: Int) throws -> ByteBuffer {
        let allocator = ByteBufferAllocator()
        return try golden.bytes.dropFirst(5).withUnsafeBytes { content in
            let kind = try #require(PeerFrameKind(rawValue: golden.bytes[4]))
            switch kind {
            case .hello, .welcome:
                let hello = try PeerHello(content)
                #expect(hello.level == level)
                return hello.frame(kind, allocator: allocator)
            case .ping: return PeerControlFrame.ping(allocator: allocator)
            case .rejected:
                return PeerControlFrame.rejected(PeerControlFrame.decodeRejectionReason(content), allocator: allocator)
            case .messages, .quietMessages:
                var messages: [PeerMessage] = []
                #expect(try PeerCodec.decode(content, into: &messages) == 0)
                var position = 0
                var frame = try #require(PeerCodec.frame(of: messages, from: &position, allocator: allocator))
                #expect(position == messages.count)
                if kind == .quietMessages {
                    #expect(messages.allSatisfy { $0.isQuiet })
                    frame.buffer.setInteger(kind.rawValue, at: 4)
                }
                return frame.buffer
            case .checksum:
                // Its content depends on the next frame, which is not recorded. FrameChecksumTests checks the encoding.
                var checksums = FrameChecksums()
                #expect(try !golden.bytes.dropFirst(4).withUnsafeBytes { try checksums.admit($0) })
                return ByteBuffer(bytes: golden.bytes)
            case .piece:
                let piece = try PeerPiece(ByteBuffer(bytes: content.dropFirst(0)))
                var frame = piece.encodeHeader(allocator: allocator)
                frame.writeImmutableBuffer(piece.part)
                return frame
            }
        }
    }

    @Test(arguments: Recording.withMessages)
    func `recorded frames are read and written byte for byte`(recording: Recording) throws {
        try check(Self.frames(at: recording.path("frames.txt")), level: recording.level)
    }

    @Test(arguments: Recording.oldestWireLevel...ClusterLevel.newest)
    func `messages of every level are read and written byte for byte`(level: Int) throws {
        try check(Self.messages(level), level: level)
    }

    private func check(_ frames: [Golden], level: Int) throws {
        #expect(frames.count >= 20)
        for golden in frames {
            #expect(Array(try again(golden, level: level).readableBytesView) == golden.bytes, "\(golden.name)")
        }
    }

    /// A message without a golden frame could change unnoticed.
    @Test func `every message type has a golden frame`() throws {
        var random = RandomMessages(seed: 1)
        let tags = Set(try random.everyCase().map { Array(try frame([$0]).readableBytesView)[5] })
        #expect(try Set(Self.messages(ClusterLevel.newest).map { $0.bytes[5] }).isSuperset(of: tags))
    }

    private static let target = ProcessInfo.processInfo.environment["KV_WRITE_MESSAGES"].flatMap { Int($0) }

    @Test(.enabled(if: target != nil))
    func `writes a golden frame of every message for the level in KV_WRITE_MESSAGES`() throws {
        let level = try #require(Self.target)
        var lines = ""
        var tags: Set<UInt8> = []
        for seed in 1...3 as ClosedRange<UInt64> {
            var random = RandomMessages(seed: seed)
            for message in random.everyCase() {
                let bytes = Array(try frame([message]).readableBytesView)
                guard tags.insert(bytes[5]).inserted || bytes.count < 2_000 else { continue }
                let digits = bytes.map { String($0 >> 4, radix: 16) + String($0 & 15, radix: 16) }
                lines += "\(bytes[5]) \(digits.joined())\n"
            }
        }
        try lines.write(to: Self.directory(level).appending(path: "messages.txt"), atomically: true, encoding: .utf8)
    }
}
