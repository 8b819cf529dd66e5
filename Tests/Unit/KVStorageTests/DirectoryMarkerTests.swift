import Foundation
import KVTestSupport
import Testing

@testable import KVStorage

/// The file `.kv/backend`, as release 0.3.0 writes it.
@Suite struct DirectoryMarkerTests {
    @Test(arguments: [(9, false, "9"), (9, true, "9 staged"), (8, true, "8 staged"), (5, true, "1 staged")])
    func `the first line records the level and whether the data is staged`(level: Int, isStaged: Bool, format: String)
        throws
    {
        var mark = DirectoryMarker(type: "lmdb", identity: 0xABC, level: level)
        mark.isStaged = isStaged
        let text = "kv-data-folder \(format)\nbackend lmdb\nid 0000000000000abc\n"
        #expect(mark.text == text)
        #expect(try DirectoryMarker(text, path: "backend") == mark)
    }

    @Test func `staged data is in a fixed directory`() throws {
        let place = try TestDirectory()
        try FileManager.default.createDirectory(atPath: place.path + "/.kv", withIntermediateDirectories: false)
        let text = "kv-data-folder 9 staged\nbackend lmdb\nid 0000000000000abc\n"
        try text.write(toFile: place.path + "/.kv/backend", atomically: false, encoding: .utf8)
        #expect(try DataDirectory.backendPath(of: place.path).hasSuffix("/.kv/staging"))
    }
}
