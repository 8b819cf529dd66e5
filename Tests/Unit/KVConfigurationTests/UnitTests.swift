import KVProtocols
import Testing

@testable import KVConfiguration

@Suite struct UnitTests {
    private func load(cluster: String, limits: String, timeout: String) throws -> ClusterConfiguration {
        let text = """
            {"cluster": {"name": "a", \(cluster)},
             "controller": {"listen": "127.0.0.1:8000", "backend": {"type": "lmdb", "path": "c"}},
             "nodes": [{"name": "n", "listen": "127.0.0.1:8001", "peer_listen": "127.0.0.1:9001", "limits": {\(limits)},
                        "redis": [{"listen": "127.0.0.1:6379", "timeout_ms": \(timeout)}],
                        "backend": {"type": "lmdb", "path": "n"}}]}
            """
        let backend = BackendFactory(type: "lmdb", summary: "") { _ throws(StorageError) in
            throw StorageError(.unsupported, "not opened")
        }
        return try ClusterConfiguration.load(text: text, source: "test", knownBackends: [backend])
    }

    @Test func `settings with units equal those in milliseconds and bytes`() throws {
        let written = try load(
            cluster: #""heartbeat_ms": "1.1s", "replace_after_ms": "1h30m""#,
            limits: #""memory_bytes": "2GiB", "scrub_bytes_per_second": "1.5 MB", "overlay_bytes": "128Mi""#,
            timeout: #""900ms""#)
        let plain = try load(
            cluster: #""heartbeat_ms": 1100, "replace_after_ms": 5400000"#,
            limits: #""memory_bytes": 2147483648, "scrub_bytes_per_second": 1500000, "overlay_bytes": 134217728"#,
            timeout: "900")
        #expect(written == plain)
    }

    @Test(arguments: [("kB", 1_000), ("MB", 1_000_000), ("GB", 1_000_000_000), ("KiB", 1 << 10), ("TiB", 1 << 40)])
    func `a size is accepted exactly if it is a whole number of bytes`(unit: String, scale: Int) {
        let wrong = (0..<20_000).filter { hundredths in
            let text = "\(hundredths / 100).\(hundredths / 10 % 10)\(hundredths % 10)\(unit)"
            return Quantity.bytes(text) != (hundredths * scale % 100 == 0 ? hundredths * scale / 100 : nil)
        }
        #expect(wrong == [])
    }

    @Test func `a size has one decimal point at most, and does not overflow`() {
        #expect([".5kB", "1.kB", "\(Int.max)"].map { Quantity.bytes($0) } == [500, 1_000, .max])
        for text in ["", ".", ".kB", "1.2.3kB", "8192PiB", String(repeating: "9", count: 38) + "PiB"] {
            #expect(Quantity.bytes(text) == nil)
        }
    }

    @Test func `a backend that reads a declared option directly gets the number`() {
        let option = OptionDeclaration("cache_bytes", .integer(1...1 << 50), default: 1, summary: "")
        let factory = BackendFactory(type: "a", summary: "", declaring: [option]) { context throws(StorageError) in
            throw StorageError(.io, "\(context.options["cache_bytes"]?.integer ?? 0)")
        }
        let context = BackendContext(path: "", partitions: 1, options: ["cache_bytes": "1PiB"])
        let error = #expect(throws: StorageError.self) { try factory.open(context) }
        #expect(error?.message == "1125899906842624")
    }

    @Test func `only an integer option that is named for a size or a duration accepts a unit`() throws {
        func value(_ name: String, _ kind: OptionDeclaration.Kind, _ text: String) throws -> OptionValue {
            try OptionDeclaration(name, kind, default: 1, summary: "").value(in: [name: .string(text)])
        }
        #expect(try value("cache_bytes", .integer(1...1 << 30), "512MiB") == .integer(512 << 20))
        #expect(try value("wait_ms", .integer(1...10_000), "5s") == .integer(5_000))
        #expect(try value("cache_bytes", .string, "512MiB") == .string("512MiB"))
        #expect(throws: StorageError.self) { try value("cache_bytes", .integer(1...1 << 30), "2GiB") }
        #expect(throws: StorageError.self) { try value("readers", .integer(1...1 << 30), "1KiB") }
    }
}
