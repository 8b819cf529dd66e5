import Foundation
import KVBackends
import KVConformance
import KVProtocols
import KVTestSupport
import Testing

/// A named backend, so that a test's report identifies it.
struct TestedBackend: Sendable, CustomTestStringConvertible {
    let factory: BackendFactory
    /// The shared library of a plugin.
    var library: String?

    /// Every backend that was compiled in, except those that need a library.
    static let builtIn = BackendRegistry.standard.filter { !$0.loadsLibrary && $0.type != "rocksdb" }
        .map { TestedBackend(factory: $0) }
    /// The built-in backends and the plugins of this repository.
    static let all = builtIn + PluginExamples.testedBackends
    /// The backends that keep data on a disk.
    static let durable = all.filter(\.isDurable)

    static func named(_ type: String) -> TestedBackend? { all.first { $0.factory.type == type } }

    var testDescription: String { factory.type }

    /// Whether it keeps anything on a disk.
    var isDurable: Bool { !["memory", "plugin:memory"].contains(factory.type) }

    /// Whether a corrupt value affects only its own record. RocksDB has one checksum for a block of many records, and
    /// returns none of them when it fails.
    var isolatesCorruption: Bool { factory.type != "plugin:rocksdb" }

    /// The suite for this backend, configured so that a worker can also find the backend.
    func suite(seed: UInt64 = 1, worker: ConformanceWorker? = nil) throws -> ConformanceSuite {
        let registered = library == nil ? factory : try BackendRegistry.factory(type: "plugin")
        return ConformanceSuite(
            registered, options: library.map { [BackendFactory.libraryOption: .string($0)] } ?? [:], seed: seed,
            worker: worker)
    }

    func open(
        _ directory: TestDirectory, partitions: Int = ConformanceSuite.partitions, options: [String: OptionValue] = [:]
    ) throws(StorageError) -> any StorageBackend {
        ConformanceWorker.waitForSpawningWorkers()
        return try factory.open(BackendContext(path: directory.path, partitions: partitions, options: options))
    }
}

/// Runs a program.
/// - Returns: its standard output; `nil` when it isn't installed or fails.
func output(of program: String, _ arguments: [String]) -> String? {
    let process = Process()
    let pipe = Pipe()
    process.executableURL = URL(fileURLWithPath: program)
    process.arguments = arguments
    process.standardOutput = pipe
    process.standardError = FileHandle.nullDevice
    do { try process.run() } catch { return nil }
    let data = pipe.fileHandleForReading.readDataToEndOfFile()
    process.waitUntilExit()
    return process.terminationStatus == 0 ? String(decoding: data, as: UTF8.self) : nil
}

/// Flips one bit in every occurrence of `value` in the files of `directory`.
@Sendable
func flipBit(in directory: String, _ key: Key, _ value: [UInt8]) throws {
    try StoredBytes.flipBit(directory, key, value)
}

extension ConformanceWorker {
    /// The executable that runs backends for tests. It is next to the test bundle.
    static let forTests: ConformanceWorker? = {
        let places = [
            Bundle.main.bundlePath, Bundle.allBundles.first { $0.bundlePath.hasSuffix(".xctest") }?.bundlePath,
        ]
        let arguments = CommandLine.arguments.first.map { [($0 as NSString).deletingLastPathComponent] } ?? []
        for place in places.compactMap(\.self) + arguments {
            for directory in [place, (place as NSString).deletingLastPathComponent] {
                let path = "\(directory)/kv-conformance-worker"
                if FileManager.default.isExecutableFile(atPath: path) { return ConformanceWorker(executable: path) }
            }
        }
        return nil
    }()
}

/// A record of `key` whose version is made from `number`.
func record(_ key: Key, _ value: [UInt8]?, _ number: UInt64 = 1) -> Record {
    Record(key: key, version: Version(ballot: Ballot(counter: 1, node: NodeID(1)), sequence: number), value: value)
}

extension Key {
    var partition: PartitionID { partition(of: ConformanceSuite.partitions) }
}

extension StorageBackend {
    func put(_ key: Key, _ value: [UInt8]?, _ number: UInt64 = 1) throws(StorageError) {
        try apply([.put(key.partition, key, record(key, value, number))])
    }

    func value(_ key: Key) throws(StorageError) -> [UInt8]? { try read(key.partition, key)?.value }
}

/// The code of the storage error that `body` throws; `nil` when it throws none.
func code(_ body: () throws -> Void) -> StorageError.Code? {
    do {
        try body()
        return nil
    } catch {
        return (error as? StorageError)?.code
    }
}
