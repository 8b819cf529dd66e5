import Foundation
import KVProtocols
import KVTestSupport
import Testing

@testable import KVServer

/// The file `.kv/backend-options.json`, as release 0.3.0 writes it. The order of its fields is not fixed.
@Suite struct SavedBackendOptionsTests {
    private static let text = """
        {"lmdb":{"a":{"integer":{"_0":1}},"b":{"number":{"_0":1}}},\
        "plugin:page":{"c":{"string":{"_0":"x"}},"d":{"boolean":{"_0":true}}}}
        """
    private static let builtIn: [String: OptionValue] = ["a": .integer(1), "b": .number(1)]
    private static let plugin: [String: OptionValue] = ["c": .string("x"), "d": .boolean(true)]

    private let directory: TestDirectory
    private var file: URL { URL(filePath: directory.path + "/.kv/backend-options.json") }
    private var saved: SavedBackendOptions { SavedBackendOptions(dataDirectory: directory.path) }

    init() throws {
        directory = try TestDirectory()
        try FileManager.default.createDirectory(atPath: directory.path + "/.kv", withIntermediateDirectories: false)
    }

    @Test func `options are saved under the type, or under the marker of a plugin`() throws {
        try saved.save(Self.builtIn, type: "lmdb", marker: "other")
        try saved.save(Self.plugin, type: "plugin", marker: "plugin:page")
        let written = try JSONSerialization.jsonObject(with: Data(contentsOf: file))
        let sorted = try JSONSerialization.data(withJSONObject: written, options: .sortedKeys)
        #expect(String(decoding: sorted, as: UTF8.self) == Self.text)
    }

    @Test func `saved options are read with their types`() throws {
        try Data(Self.text.utf8).write(to: file)
        #expect(saved.options(type: "lmdb", marker: "other") == Self.builtIn)
        #expect(saved.options(type: "plugin", marker: "plugin:page") == Self.plugin)
    }
}
