import Foundation
import KVJSON
import KVProtocols
import KVRedisServer
import NIOCore

@testable import KVSnapshot
@testable import KVTransport
import KVPeers

private let chosen = ProcessInfo.processInfo.environment["FUZZ_DECODER"] ?? ""

/// A decoder may reject any input. A failure is a trap, a memory error, or a violated precondition here.
@_cdecl("kv_fuzz")
public func fuzz(_ data: UnsafePointer<UInt8>?, _ size: Int) {
    let input = UnsafeRawBufferPointer(start: data, count: size)
    switch chosen {
    case "peer": peerFrame(input)
    case "json": json(input)
    case "resp": resp(input)
    case "snapshot": snapshot(Array(input))
    default: fatalError("set FUZZ_DECODER to peer, json, resp or snapshot")
    }
}

/// A node forwards the messages that it has decoded, so they must survive another round trip.
private func peerFrame(_ input: UnsafeRawBufferPointer) {
    _ = try? PeerHello(input)
    var messages: [PeerMessage] = []
    guard (try? PeerCodec.decode(input, into: &messages)) != nil else { return }
    var (position, again) = (0, [PeerMessage]())
    while let frame = PeerCodec.frame(of: messages, from: &position, allocator: ByteBufferAllocator()) {
        let corrupt = frame.buffer.withUnsafeReadableBytes {
            try? PeerCodec.decode(UnsafeRawBufferPointer(rebasing: $0[PeerCodec.prefixLength...]), into: &again)
        }
        precondition(corrupt == 0, "a decoded message cannot be sent again")
    }
    precondition(again.count == messages.count, "a round trip changed the number of messages")
}

private func json(_ input: UnsafeRawBufferPointer) {
    func walk(_ scanner: inout JSONScanner) throws(JSONError) {
        switch scanner.peek().map(Unicode.Scalar.init) {
        case "{": try scanner.object { (_, scanner) throws(JSONError) in try walk(&scanner) }
        case "[": try scanner.array(walk)
        case "\"": checkRoundTrip(try scanner.string())
        case "t", "f": _ = try scanner.boolean()
        default:
            guard !scanner.acceptNull() else { return }
            var copy = scanner
            _ = try? copy.integer()
            _ = try scanner.double()
        }
    }
    var (skipping, walking) = (JSONScanner(input), JSONScanner(input))
    _ = try? skipping.skipValue()
    do {
        try walk(&walking)
        try walking.finish()
    } catch {
        precondition(0...input.count ~= error.offset, "an error points outside the text")
    }
}

private func checkRoundTrip(_ text: [UInt8]) {
    _ = (Base64.decode(text), Base64.decodeURLSafe(text))
    var writer = JSONWriter()
    writer.string(utf8: text)
    let parsed = writer.finishBytes().withUnsafeBytes { bytes in
        var scanner = JSONScanner(bytes)
        return try? scanner.string()
    }
    precondition(parsed == text, "a round trip changed a string")
}

/// The first byte selects the size of the reads, which must not affect the commands.
private func resp(_ input: UnsafeRawBufferPointer) {
    guard let first = input.first else { return }
    func commands(readingBy step: Int) -> [[[UInt8]]] {
        var (parser, commands) = (RequestParser(), [[[UInt8]]]())
        parser.isAuthenticated = first & 1 == 0
        for start in stride(from: 1, to: input.count, by: step) {
            parser.append(UnsafeRawBufferPointer(rebasing: input[start..<min(start + step, input.count)]))
            do {
                while let command = try parser.next() { commands.append(command) }
            } catch {
                break
            }
        }
        return commands
    }
    let whole = commands(readingBy: input.count)
    precondition(whole.allSatisfy { !$0.isEmpty }, "a command is empty")
    precondition(whole == commands(readingBy: 1 + Int(first >> 1)), "the size of the reads changed the commands")
}

/// Reads the input as it is, and as a list of frames that get valid checksums, which a fuzzer could not guess.
private func snapshot(_ input: [UInt8]) {
    _ = try? BackupPage(input).records()
    var (file, rest, number) = (SnapshotFormat.magic, input[...], UInt64(0))
    while let kind = rest.popFirst(), let length = rest.popFirst() {
        let payload = Array(rest.prefix(Int(length)))
        rest = rest.dropFirst(payload.count)
        let numbers = [UInt32(payload.count), SnapshotFormat.checksum(number, kind, payload)].map { value in
            withUnsafeBytes(of: value.littleEndian, Array.init)
        }
        file += [kind] + numbers[0] + payload + numbers[1]
        number += 1
    }
    for var bytes in [file[...], (SnapshotFormat.magic + input)[...]] {
        var reader = try? SnapshotReader { count in
            defer { bytes = bytes.dropFirst(count) }
            return Array(bytes.prefix(count))
        }
        while (try? reader?.next()) != nil {}
    }
}
