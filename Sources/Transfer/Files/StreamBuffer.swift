import DequeModule
import KVSystem
import Synchronization

/// Writes to a stream on another thread, so that a download can keep its scans alive while a pipe is blocked.
///
/// The caller should pause while the buffer `isFull`. If it cannot, further bytes go to a temporary file.
final class StreamBuffer: Sendable {
    private enum Chunk {
        case memory([UInt8])
        case file(Range<Int>)
    }

    private struct State {
        var chunks: Deque<Chunk> = []
        var memoryBytes = 0
        var spool: Spool?
        var isWriting = false
        var failure: (any Error)?
    }

    private static let fullBytes = 8 << 20
    private static let maximumMemoryBytes = 32 << 20

    private let state = Mutex(State())
    private let directory: String
    private let write: @Sendable ([UInt8]) throws -> Void

    init(temporaryDirectory: String, write: @escaping @Sendable ([UInt8]) throws -> Void) {
        directory = temporaryDirectory
        self.write = write
    }

    var isFull: Bool { state.locked { $0.memoryBytes >= Self.fullBytes || $0.spool != nil } }

    /// - Throws: also the error of an earlier write.
    func append(_ bytes: [UInt8]) throws {
        let wasWriting: Bool = try state.locked { state in
            if let failure = state.failure { throw failure }
            if state.memoryBytes < Self.maximumMemoryBytes {
                state.memoryBytes += bytes.count
                state.chunks.append(.memory(bytes))
            } else {
                let spool: Spool = state.spool ?? Spool(in: directory, memoryBytes: 0)
                state.spool = spool
                state.chunks.append(.file(try spool.append(bytes)))
            }
            return exchange(&state.isWriting, with: true)
        }
        if !wasWriting { try WorkerThread.detach("kv-output") { self.drain() } }
    }

    /// Waits until everything is written.
    func flush() async throws {
        while state.locked({ $0.isWriting }) { try await Task.sleep(for: .milliseconds(2)) }
        if let failure = state.locked({ $0.failure }) { throw failure }
    }

    /// Drops the bytes that are not being written yet.
    func cancel() { state.locked { ($0.chunks, $0.spool) = ([], nil) } }

    private func drain() {
        do {
            while let bytes = try takeChunk() { try write(bytes) }
        } catch {
            state.locked { $0 = State(failure: error) }
        }
    }

    private func takeChunk() throws -> [UInt8]? {
        try state.locked { state in
            switch state.chunks.popFirst() {
            case .memory(let bytes):
                state.memoryBytes -= bytes.count
                return bytes
            case .file(let range):
                return try state.spool?.read(range)
            case nil:
                state = State()
                return nil
            }
        }
    }
}
