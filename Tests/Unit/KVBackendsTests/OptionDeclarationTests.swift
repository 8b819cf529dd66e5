import KVBackends
import KVConformance
import KVPluginBackend
import KVProtocols
import KVTestSupport
import Testing

@Suite struct OptionDeclarationTests {
    @Test("a backend accepts exactly the option values that it declares", arguments: TestedBackend.builtIn)
    func agreement(subject: TestedBackend) throws {
        #expect(subject.factory.declaredOptions.map(\.name) == subject.factory.options)
        for option in subject.factory.declaredOptions {
            guard case .integer(let range) = option.kind else { continue }
            let valid = [option.defaultValue, .integer(range.lowerBound)]
            let invalid: [OptionValue] = [
                .integer(range.lowerBound - 1), .integer(range.upperBound + 1), .string(option.defaultValue.text),
            ]
            for value in valid + invalid {
                let (directory, options) = (try TestDirectory(), [option.name: value])
                let failure = code { try subject.open(directory, options: options).close() }
                #expect(failure == (valid.contains(value) ? nil : .invalid))
                #expect(subject.factory.rejectedOptions(options).isEmpty == valid.contains(value))
                withExtendedLifetime(directory) {}
            }
        }
    }

    /// Describes a plugin whose `kv_backend_options` returns these entries, or that lacks the function.
    private func describe(_ entries: String?) throws -> BackendDescription {
        var source = "#include \"\(PluginExamples.root)/Sources/Backends/PluginExamples/memory/kv_memory.c\"\n"
        if let entries {
            source += "static const kv_option_declaration declared[] = {\(entries), {0}};\n"
            source += "const kv_option_declaration *kv_backend_options(void) { return declared; }\n"
        }
        let directory = try TestDirectory()
        defer { withExtendedLifetime(directory) {} }
        let library = try PluginExamples.compile(source, in: directory.path, flags: ["-pthread"])
        return try BackendRegistry.factory(type: "plugin").describe(["library": .string(library)])
    }

    @Test func `a plugin's declarations are checked against the text that it would receive`() throws {
        let description = try describe(
            """
            {"files", KV_OPTION_INTEGER, 1, 9, 0, "3", "how many"}, {"ratio", KV_OPTION_NUMBER, 0, 1, 0, "0.5", 0},
            {"fast", KV_OPTION_BOOLEAN, 0, 0, 0, "false", 0}, {"mode", KV_OPTION_STRING, 0, 0, "a b", "a", 0},
            {"label", KV_OPTION_STRING, 0, 0, 0, "", 0}
            """)
        #expect(description.durable == false)
        let files = OptionDeclaration("files", .integer(1...9), default: .integer(3), summary: "how many")
        #expect(description.libraryOptions?.first == files)
        let valid: [String: OptionValue] = [
            "library": .string("x"), "files": .string("9"), "ratio": .integer(1), "fast": .string("true"),
            "mode": .string("b"), "label": .integer(7),
        ]
        #expect(PluginBackend.factory.rejectedOptions(valid, description).isEmpty)
        let invalid: [String: OptionValue] = [
            "files": .integer(10), "ratio": .number(1.5), "fast": .integer(1), "mode": .string("c"),
            "other": .integer(1),
        ]
        #expect(PluginBackend.factory.rejectedOptions(invalid, description).map(\.name) == invalid.keys.sorted())
    }

    @Test func `a plugin without declarations accepts any option until it opens`() throws {
        #expect(try PluginBackend.factory.rejectedOptions(["any": .integer(1)], describe(nil)).isEmpty)
    }

    @Test(arguments: [#"{"a", KV_OPTION_INTEGER, 9, 1, 0, "3", 0}"#, #"{"a", KV_OPTION_INTEGER, 1, 9, 0, 0, 0}"#])
    func `a malformed declaration is an error`(entry: String) {
        #expect(code { _ = try describe(entry) } == .unsupported)
    }

    /// RocksDB loses the neighbors of a corrupt record, so it passes only because it declares block checksums.
    @Test(.needsExamples) func `block checksums must be declared`() throws {
        #expect(PluginExamples.failure == nil)
        let directory = try TestDirectory()
        defer { withExtendedLifetime(directory) {} }
        let source = """
            #include <dlfcn.h>
            #include "kv_backend.h"
            const kv_backend_table *kv_backend_plugin(uint32_t abi) {
                static kv_backend_table table;
                const kv_backend_table *(*entry)(uint32_t);
                *(void **)&entry = dlsym(dlopen("\(PluginExamples.path("rocksdb"))", RTLD_NOW), "kv_backend_plugin");
                table = *entry(abi);
                table.capabilities &= ~(uint64_t)KV_BLOCK_CHECKSUMS;
                return &table;
            }
            """
        let suite = try PluginExamples.subject(PluginExamples.compile(source, in: directory.path, flags: ["-ldl"]))
            .suite()
        let cases = ConformanceSuite.cases.filter { $0.need == .damage }
        #expect(cases.count == 3)
        for test in cases { #expect(throws: ConformanceFailure.self) { try suite.run(test) } }
    }
}
