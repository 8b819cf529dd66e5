import Foundation
import Synchronization
import Testing

@testable import KVTransfer

@Suite struct StreamBufferTests {
    @Test func `a blocked stream gets all bytes in order, also those from the temporary file`() async throws {
        let gate = DispatchSemaphore(value: 0)
        let written = Mutex<[[UInt8]]>([])
        let buffer = StreamBuffer(temporaryDirectory: NSTemporaryDirectory()) { bytes in
            gate.wait()
            written.withLock { $0.append(bytes) }
        }
        let chunks: [[UInt8]] = (0..<12).map { [UInt8](repeating: $0, count: 4 << 20) }
        for chunk in chunks { try buffer.append(chunk) }
        #expect(buffer.isFull)
        for _ in chunks { gate.signal() }
        try await buffer.flush()
        let isEqual: Bool = written.withLock { $0 == chunks }
        #expect(isEqual && !buffer.isFull)
    }

    @Test func `a failed write fails the flush and later appends`() async throws {
        let failure = TransferError(.error, "broken pipe")
        let buffer = StreamBuffer(temporaryDirectory: NSTemporaryDirectory()) { _ in throw failure }
        try buffer.append([1])
        await #expect(throws: failure) { try await buffer.flush() }
        #expect(throws: failure) { try buffer.append([2]) }
    }
}
