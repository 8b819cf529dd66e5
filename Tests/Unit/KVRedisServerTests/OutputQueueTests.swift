import KVRedisCommands
import KVRedisServer
import Testing

struct OutputQueueTests {
    private let piece = OutputQueue.maximumPieceBytes

    private func drain(_ queue: inout OutputQueue) -> [Bytes] {
        var pieces: [Bytes] = []
        while let next = queue.takePiece() { pieces.append(Array(next)) }
        return pieces
    }

    @Test func smallRepliesShareOneWrite() {
        var queue = OutputQueue()
        for reply: Bytes in [[1], [], [2, 3]] { queue.append(reply) }
        #expect(queue.byteCount == 3)
        #expect(drain(&queue) == [[1, 2, 3]])
        #expect(queue.byteCount == 0)
    }

    @Test func repliesKeepTheirOrderWhileALargeOneIsPartlySent() {
        var (queue, later) = (OutputQueue(), OutputQueue())
        queue.append(Bytes(repeating: 1, count: piece) + [2, 3])
        #expect(queue.takePiece()?.count == piece)
        for reply in [[4], Bytes(repeating: 5, count: piece + 1), [6]] { later.append(reply) }
        queue.append(later)
        #expect(queue.byteCount == piece + 5)
        let pieces = drain(&queue)
        #expect(pieces.map(\.count) == [2, 1, piece, 1, 1])
        #expect(pieces.map(\.last) == [3, 4, 5, 5, 6])
    }

    @Test func aLargeReplyIsNotCopied() {
        let reply = Bytes(repeating: 7, count: 2 * piece)
        var queue = OutputQueue()
        for bytes in [[1], reply, [2]] { queue.append(bytes) }
        #expect(queue.takePiece() == [1])
        #expect(queue.takePiece()?.withUnsafeBytes(\.baseAddress) == reply.withUnsafeBytes(\.baseAddress))
    }
}
