import Testing

@testable import KVStorage

@Suite struct FixedWriterTests {
    @Test func `numbers are little-endian, and bytes follow without a gap`() {
        let bytes = FixedWriter.makeBytes(4) { writer in
            writer.writeInteger(UInt16(0x0201))
            writer.writeBytes([3, 4])
        }
        #expect(bytes == [1, 2, 3, 4])
    }

    @Test func `a wrong length stops the process before the encoding is used`() async {
        await #expect(processExitsWith: .failure) { _ = FixedWriter.makeBytes(1) { $0.writeInteger(UInt16(1)) } }
        await #expect(processExitsWith: .failure) { _ = FixedWriter.makeBytes(3) { $0.writeInteger(UInt16(1)) } }
    }
}
