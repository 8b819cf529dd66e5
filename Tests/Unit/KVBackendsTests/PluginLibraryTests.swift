import Foundation
import KVBackends
import KVPluginBackend
import KVProtocols
import KVTestSupport
import Testing

/// Which libraries are accepted as backends, and the errors for the rest.
@Suite struct PluginLibraryTests {
    /// A backend whose functions do nothing, which each case changes in one place.
    private static let source = """
        #define _GNU_SOURCE
        #include <string.h>
        #include <sys/mman.h>
        #include <unistd.h>
        #include "kv_backend.h"
        #ifndef ABI
        #define ABI KV_BACKEND_ABI
        #endif
        #ifndef SIZE
        #define SIZE sizeof(kv_backend_table)
        #endif
        #ifndef TYPE
        #define TYPE "test"
        #endif
        #ifndef LONGEST
        #define LONGEST 2 << 20
        #endif
        #ifndef READ
        #define READ read_value
        #endif
        #ifndef DESTROY
        #define DESTROY end
        #endif
        static int32_t open_store(const kv_open *request, kv_store **store, kv_error *error) {
            (void)request; (void)error;
            *store = (kv_store *)&open_store;
            return KV_OK;
        }
        int32_t read_value(kv_store *store, uint32_t space, uint32_t partition, kv_span key, size_t max_bytes,
                           kv_sink sink, void *context, kv_error *error) {
            (void)store; (void)space; (void)partition; (void)key; (void)max_bytes; (void)sink; (void)context; (void)error;
            return KV_OK;
        }
        static int32_t scan(kv_store *store, const kv_scan *request, kv_visit visit, void *context, kv_error *error) {
            (void)store; (void)request; (void)visit; (void)context; (void)error;
            return KV_OK;
        }
        static int32_t apply(kv_store *store, const kv_operation *operations, size_t count, kv_error *error) {
            (void)store; (void)operations; (void)count; (void)error;
            return KV_OK;
        }
        static int32_t statistics(kv_store *store, kv_statistics *statistics, kv_error *error) {
            (void)store; (void)statistics; (void)error;
            return KV_OK;
        }
        int32_t end(kv_store *store, kv_error *error) { (void)store; (void)error; return KV_OK; }
        const kv_backend_table *kv_backend_plugin(uint32_t host_abi) {
            static const kv_backend_table table = {
                ABI, SIZE, TYPE, "for\\ntests", KV_ATOMIC_BATCHES | 1ull << 63, LONGEST,
                open_store, READ, scan, apply, statistics, end, DESTROY,
            };
        #ifdef NO_TABLE
            (void)table; (void)host_abi;
            return NULL;
        #elif defined(AT_THE_EDGE)
            // Whoever reads behind the table's end is ended.
            size_t page = (size_t)sysconf(_SC_PAGESIZE);
            char *pages = mmap(NULL, 2 * page, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
            if (pages == MAP_FAILED || mprotect(pages + page, page, PROT_NONE)) return NULL;
            return host_abi == KV_BACKEND_ABI ? memcpy(pages + page - sizeof table, &table, sizeof table) : NULL;
        #else
            return host_abi == KV_BACKEND_ABI ? &table : NULL;
        #endif
        }
        """

    private func open(_ library: String, _ directory: TestDirectory) throws(StorageError) -> any StorageBackend {
        try BackendRegistry.factory(type: "plugin").open(
            BackendContext(
                path: directory.path, partitions: 8, options: ["library": .string(library), "other": .integer(1)]))
    }

    private func failure(_ library: String, _ directory: TestDirectory) -> StorageError? {
        #expect(throws: StorageError.self) { _ = try open(library, directory) }
    }

    @Test("the example backends compile without warnings", .needsExamples)
    func examples() {
        #expect(PluginExamples.failure == nil)
    }

    @Test("a library with a complete table loads with the capabilities that it declares")
    func good() throws {
        let directory = try TestDirectory()
        let data = try TestDirectory()
        let library = try PluginExamples.compile(Self.source, in: directory.path)
        let backend = try open(library, data)
        #expect(
            backend.capabilities
                == BackendCapabilities(
                    atomicBatches: true, durable: false, orderedScan: false,
                    maximumValueLength: 2 << 20 - RecordHeader.length))
        #expect(try backend.read(PartitionID(0), Key("k")) == nil)
        #expect(try FolderMarker.type(of: data.path) == "plugin:test")
        try backend.close()
    }

    @Test(
        "a newer, longer table is read up to the known fields, and its value limit is capped",
        arguments: ["sizeof(kv_backend_table)+64", "200", "UINT32_MAX"])
    func longer(size: String) throws {
        let directory = try TestDirectory()
        let library = try PluginExamples.compile(
            Self.source, in: directory.path, flags: ["-DSIZE=\(size)", "-DAT_THE_EDGE", "-DLONGEST=UINT64_MAX"])
        let backend = try open(library, try TestDirectory())
        #expect(backend.capabilities.maximumValueLength == 64 << 20)
        try backend.close()
    }

    @Test(
        "an incompatible library is rejected with the reason",
        arguments: [
            ("-DABI=2", "it implements ABI version 2, but this binary requires 1"),
            ("-DABI=0", "it implements ABI version 0"),
            ("-DNO_TABLE", "it does not support ABI version 1"),
            ("-DSIZE=8", "its table has 8 bytes"),
            // The size that version 1 of the ABI requires, regardless of the size of this binary's table.
            ("-DSIZE=95", "its table has 95 bytes, but ABI version 1 requires 96"),
            ("-DREAD=NULL", "its table lacks a required function"),
            ("-DDESTROY=NULL", "its table lacks a required function"),
            ("-DTYPE=NULL", "its type is not"),
            ("-DTYPE=\"\"", "its type is not"),
            ("-DTYPE=\"Rocks\"", "its type is not"),
            ("-DTYPE=\"a b\"", "its type is not"),
            ("-DTYPE=\"a/../b\"", "its type is not"),
            ("-DTYPE=\"abcdefghijklmnopqrstuvwxyz0123456\"", "its type is not"),
            ("-DLONGEST=1000", "it stores values of at most 1000 bytes"),
            ("-Dkv_backend_plugin=another_name", "it does not export kv_backend_plugin"),
        ])
    func rejected(flag: String, reason: String) throws {
        let directory = try TestDirectory()
        let data = try TestDirectory()
        let library = try PluginExamples.compile(Self.source, in: directory.path, flags: [flag])
        let error = failure(library, data)
        #expect(error?.code == .unsupported)
        #expect(error?.path == library)
        #expect(error?.message.contains(reason) == true, "\(String(describing: error))")
        #expect(data.files.isEmpty, "the folder is not marked")
    }

    @Test("the error names a path that is missing or is not a library")
    func noLibrary() throws {
        let directory = try TestDirectory()
        let absent = failure("\(directory.path)/absent.so", directory)
        #expect(absent?.code == .invalid && absent?.path == "\(directory.path)/absent.so")
        #expect(absent?.message.contains("there is no library at this path") == true)
        let text = "\(directory.path)/text.so"
        try "no library".write(toFile: text, atomically: true, encoding: .utf8)
        for path in [text, directory.path, "libkv_that_nobody_has.so"] {
            let error = failure(path, directory)
            #expect(error?.code == .invalid && error?.path == path, "\(path)")
            #expect(error?.message.contains("cannot load the library") == true, "\(path)")
            #expect(error?.cause.isEmpty == false, "\(path): the system's own word is missing")
        }
        for path in ["", "a\u{0}b", String(repeating: "x", count: 4096)] {
            #expect(failure(path, directory)?.code == .invalid, "\(path)")
        }
    }

    @Test("a library with an undefined symbol is rejected at load time, not on first use")
    func missingSymbol() throws {
        let directory = try TestDirectory()
        let source = Self.source + "\nextern int nobody_has_this(void);\nint use(void) { return nobody_has_this(); }\n"
        let error = failure(try PluginExamples.compile(source, in: directory.path), directory)
        #expect(error?.code == .invalid)
        #expect(error?.cause.contains("nobody_has_this") == true)
    }

    @Test("a plugin without a library is rejected")
    func noOption() throws {
        let directory = try TestDirectory()
        let context = BackendContext(path: directory.path, partitions: 8)
        let error = #expect(throws: StorageError.self) { _ = try BackendRegistry.open(type: "plugin", context) }
        #expect(error?.code == .invalid)
        #expect(error?.message.contains("library") == true)
    }

    @Test("one plugin's directory is rejected by another")
    func marker() throws {
        let directory = try TestDirectory()
        let data = try TestDirectory()
        let one = try PluginExamples.compile(Self.source, in: directory.path, name: "one", flags: ["-DTYPE=\"one\""])
        let two = try PluginExamples.compile(Self.source, in: directory.path, name: "two", flags: ["-DTYPE=\"two\""])
        try open(one, data).close()
        try "data".write(toFile: "\(data.path)/file", atomically: true, encoding: .utf8)
        let error = failure(two, data)
        #expect(error?.code == .foreign)
        #expect(error?.message.contains("\"plugin:one\", not \"plugin:two\"") == true)
        try open(one, data).close()
    }
}
