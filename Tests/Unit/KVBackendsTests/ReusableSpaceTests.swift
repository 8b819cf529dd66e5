import Foundation
import KVProtocols
import KVTestSupport
import Testing

/// The space that deletes free inside a backend's files, which do not shrink.
@Suite struct ReusableSpaceTests {
    private static let testedBackends = TestedBackend.builtIn.filter { ["lmdb", "sqlite"].contains($0.factory.type) }

    @Test(arguments: testedBackends)
    func `purged space is reported as reusable, and is reused before the files grow`(_ subject: TestedBackend) throws {
        let directory = try TestDirectory()
        let backend = try subject.open(directory)
        let keys = try (0..<400).map { try Key("k\($0)") }
        let value = [UInt8](repeating: 1, count: 10_000)
        func fill() throws {
            for start in stride(from: 0, to: keys.count, by: 50) {
                try backend.apply(keys[start..<start + 50].map { .put($0.partition, $0, record($0, value)) })
            }
        }
        try fill()
        #expect(try backend.statistics().bytesReusable < 1 << 20)
        for start in stride(from: 0, to: keys.count, by: 50) {
            try backend.apply(keys[start..<start + 50].map { .purge($0.partition, $0) })
        }
        #expect(try backend.statistics().bytesReusable > 3 << 20)
        try backend.close()
        let again = try subject.open(directory)
        let before = try again.statistics()
        #expect(before.bytesReusable > 3 << 20)
        for key in keys[..<200] { try again.apply([.put(key.partition, key, record(key, value))]) }
        let after = try again.statistics()
        #expect(after.bytesReusable < before.bytesReusable - 1 << 20)
        try again.close()
    }

    #if LMDB
    /// Begins to read, as `mdb_copy` does, and is killed during the read.
    private static let killedReader = """
        import ctypes, os, sys
        lmdb, environment, transaction = ctypes.CDLL("liblmdb.so.0"), ctypes.c_void_p(), ctypes.c_void_p()
        assert lmdb.mdb_env_create(ctypes.byref(environment)) == 0
        assert lmdb.mdb_env_open(environment, sys.argv[1].encode(), 0x20000, 0o600) == 0
        assert lmdb.mdb_txn_begin(environment, None, 0x20000, ctypes.byref(transaction)) == 0
        print("reads", flush=True)
        os.kill(os.getpid(), 9)
        """

    @Test(.needs("python3"))
    func `a killed reader does not prevent lmdb from reusing pages`() throws {
        let subject = try #require(TestedBackend.named("lmdb"))
        let directory = try TestDirectory()
        let backend = try subject.open(directory)
        let reader = Process()
        let pipe = Pipe()
        reader.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        reader.arguments = ["python3", "-c", Self.killedReader, directory.path]
        reader.standardOutput = pipe
        try reader.run()
        #expect(pipe.fileHandleForReading.readDataToEndOfFile() == Data("reads\n".utf8))
        reader.waitUntilExit()
        let key = try Key("key")
        for number in 1...200 as ClosedRange<UInt64> {
            try backend.apply([.put(key.partition, key, record(key, [UInt8](repeating: 1, count: 10_000), number))])
        }
        let pages = try #require(try backend.statistics().details.first { $0.name == "pages" })
        #expect(pages.value < 100)
        try backend.close()
    }
    #endif
}
