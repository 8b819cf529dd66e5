/// An input that is read twice. The second pass gets exactly as many bytes as the first, even if a file has grown. A
/// pipe is copied to temporary space.
final class ReplayableInput {
    private static let chunkBytes: Int = 64 << 10

    private let input: SnapshotInput
    /// `nil` for a file.
    private let spool: Spool?
    private var position: Int = 0
    /// The length of the first pass, once it has ended.
    private var length: Int?
    /// Set if reading or keeping the bytes failed, after which there can be no second pass.
    private var failure: (any Error)?

    init(_ input: SnapshotInput) {
        self.input = input
        spool = input.canRewind ? nil : Spool(in: ProcessEnvironment.temporaryDirectory, setting: "TMPDIR")
    }

    /// Returns the next bytes, or an empty array at the end.
    func read() throws -> [UInt8] {
        let count: Int = min(Self.chunkBytes, (length ?? .max) - position)
        guard count > 0 else { return [] }
        var chunk: [UInt8] = []
        do {
            if length != nil, let spool {
                chunk = try spool.read(position..<position + count)
            } else {
                // The spool returns only the ranges that were appended, so both passes use full chunks.
                while chunk.count < count, case let more = try input.read(count - chunk.count), !more.isEmpty {
                    chunk += more
                }
                if !chunk.isEmpty { _ = try spool?.append(chunk) }
            }
        } catch {
            failure = error
            throw error
        }
        position += chunk.count
        return chunk
    }

    /// Starts the second pass.
    func replay() throws {
        if let failure { throw failure }
        (length, position) = (position, 0)
        if spool == nil { try input.rewind() }
    }
}
