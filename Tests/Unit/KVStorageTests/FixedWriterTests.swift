import Testing

@testable import KVStorage

@Suite struct FixedWriterTests {
    @Test func `numbers are little-endian, and bytes follow without a gap`() {
        let bytes = FixedWriter.bytes(4) { writer in
            writer.integer(UInt16(0x0201))
            writer.bytes([3, 4])
        }
        #expect(bytes == [1, 2, 3, 4])
    }

    @Test func `a wrong length stops the process before the encoding is used`() async {
        await #expect(processExitsWith: .failure) { _ = FixedWriter.bytes(1) { $0.integer(UInt16(1)) } }
        await #expect(processExitsWith: .failure) { _ = FixedWriter.bytes(3) { $0.integer(UInt16(1)) } }
    }
}
