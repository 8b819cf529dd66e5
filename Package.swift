// swift-tools-version: 6.2
import PackageDescription

// The modules, from the lowest layer to the highest. ARCHITECTURE.md explains each one. The helpers and compiler
// settings follow the list.

/// Other modules specialize and inline the code of these, which every request runs. A single import that is not public
/// would turn that off for its whole module, so `.ci/check-modules` forbids them.
let inlined = ["KVProtocols", "KVSystem", "KVJSON", "KVOperations", "KVReplication", "KVStorage", "KVRedisCommands"]

let contracts: [Target] = [
    module("KVProtocols", in: "KVProtocols", ["CChecksum"])
]

let common: [Target] = [
    module("KVJSON", in: "Common/JSON", ["KVProtocols"]),
    module("KVSystem", in: "Common/System", ["KVProtocols", "CFileSystem"]),
    module("KVEssentials", in: "Common/Essentials", ["KVProtocols", "KVSystem", .system]),
    module("KVDocuments", in: "Common/Documents", ["KVProtocols"]),
    module(
        "KVConfiguration", in: "Common/Configuration", ["KVProtocols", "KVJSON", "KVEssentials", "CAssets"],
        exclude: ["Assets"]),
    module("KVSnapshot", in: "Common/Snapshot", ["KVProtocols"]),
    .target(name: "CAssets", path: "Sources/Common/CAssets"),
    .systemLibrary(name: "CChecksum", path: "Sources/Common/CChecksum"),
    .systemLibrary(name: "CFileSystem", path: "Sources/Common/CFileSystem"),
]

let backends: [Target] = [
    module("KVMemoryBackend", in: "Backends/Memory", ["KVProtocols"]),
    module("KVFileBackend", in: "Backends/File", ["KVProtocols", "CFileSystem"]),
    module("KVSQLiteBackend", in: "Backends/SQLite", ["KVProtocols", "CFaults", .ifSQLite("CSQLite")]),
    module("KVLMDBBackend", in: "Backends/LMDB", ["KVProtocols", "CFaults", .ifLMDB("CLMDB")]),
    module("KVByteStore", in: "Backends/ByteStore", ["KVProtocols", "KVSystem"]),
    module("KVPluginBackend", in: "Backends/Plugin", ["KVProtocols", "KVByteStore", "CPlugin"]),
    module("KVBackendExport", in: "Backends/Export", ["KVProtocols", "KVByteStore", "CPlugin"]),
    module("KVSplittingBackend", in: "Backends/Splitting", ["KVProtocols"]),
    module("KVConformance", in: "Backends/Conformance", ["KVProtocols", "KVSystem", "CTrace"]),
    module(
        "KVBackends", in: "Backends/Registry",
        [
            "KVProtocols", "KVSystem", "KVMemoryBackend", "KVFileBackend", "KVPluginBackend", "KVSplittingBackend",
            .ifSQLite("KVSQLiteBackend"), .ifLMDB("KVLMDBBackend"),
        ]),
    .target(name: "CFaults", path: "Sources/Backends/CFaults"),
    .systemLibrary(name: "CPlugin", path: "Sources/Backends/CPlugin"),
    .systemLibrary(name: "CTrace", path: "Sources/Backends/CTrace"),
    .systemLibrary(
        name: "CSQLite", path: "Sources/Backends/CSQLite", pkgConfig: "sqlite3", providers: [.apt(["libsqlite3-dev"])]),
    .systemLibrary(
        name: "CLMDB", path: "Sources/Backends/CLMDB", pkgConfig: "lmdb", providers: [.apt(["liblmdb-dev"])]),
]

let network: [Target] = [
    module(
        "KVSecurity", in: "Network/Security",
        ["KVProtocols", "KVSystem", "KVEssentials", .logging, .nioCore, .nioEmbedded, .nioSSL, .subprocess, .system]),
    module("KVLimits", in: "Network/Limits", ["KVSecurity", "KVSystem"]),
    module(
        "KVHTTP", in: "Network/HTTP",
        [
            "KVProtocols", "KVSystem", "KVJSON", "KVDocuments", "KVSecurity", "KVLimits", "CAssets", .hummingbirdCore,
            .httpTypes, .lifecycle, .logging, .nioCore, .nioEmbedded, .nioHTTP1, .nioPosix, .system,
        ], exclude: ["Assets"]),
]

let node: [Target] = [
    module("KVStorage", in: "Node/Storage", ["KVProtocols", "KVSystem", .deque]),
    module("KVOperations", in: "Node/Operations", ["KVProtocols"]),
    module("KVReplication", in: "Node/Replication", ["KVProtocols", "KVOperations", .deque]),
    module("KVPeers", in: "Node/Peers", ["KVProtocols", "KVReplication"]),
    module(
        "KVNode", in: "Node/Core",
        ["KVProtocols", "KVSystem", "KVReplication", "KVStorage", "KVPeers", .deque, .logging, .nioCore, .system]),
    module(
        "KVTransport", in: "Node/Transport",
        ["KVProtocols", "KVSystem", "KVReplication", "KVPeers", "KVSecurity", .logging, .nioCore, .nioPosix, .system]),
    module(
        "KVService", in: "Node/Service",
        ["KVProtocols", "KVSystem", "KVOperations", "KVNode", "KVSecurity", "KVLimits", .deque]),
    module(
        "KVNodeHTTP", in: "Node/HTTP",
        [
            "KVProtocols", "KVDocuments", "KVSnapshot", "KVOperations", "KVNode", "KVService", "KVHTTP", "KVSecurity",
            "KVLimits", "KVSystem", .hummingbirdCore, .httpTypes, .lifecycle, .logging, .nioCore,
        ]),
]

let redis: [Target] = [
    module("KVRedisCommands", in: "Redis/Commands", ["KVProtocols"]),
    module("KVRedisLua", in: "Redis/Lua", ["KVProtocols", "KVRedisCommands", .ifRedis("CLua")]),
    module("KVRedisExecutor", in: "Redis/Executor", ["KVProtocols", "KVOperations", "KVRedisCommands", .deque]),
    module(
        "KVRedisServer", in: "Redis/Server",
        [
            "KVProtocols", "KVSystem", "KVOperations", "KVNode", "KVSecurity", "KVLimits", "KVRedisCommands",
            "KVRedisExecutor", .deque, .lifecycle, .logging, .nioCore, .nioPosix, .nioSSL,
        ]),
    // Linked statically, so that packages and images need no further shared libraries. See strings.c for --wrap.
    .target(
        name: "CLua", path: "Sources/Redis/CLua", cSettings: [.define("KV_LUA", .when(traits: ["Redis"]))],
        linkerSettings: ["lua5.1-cjson", "lua5.1-bitop", "lua5.1"].map {
            .linkedLibrary(":lib\($0).a", .when(traits: ["Redis"]))
        } + [.unsafeFlags(["-Xlinker", "--wrap=luaS_newlstr"], .when(traits: ["Redis"]))]),
]

let clients: [Target] = [
    module(
        "KVClient", in: "Clients/Swift",
        [
            "KVProtocols", "KVSystem", "KVDocuments", "KVJSON", "KVSecurity", .asyncHTTPClient, .logging, .nioCore,
            .nioHTTP1, .nioPosix, .nioSSL, .system,
        ], exclude: ["README.md"]),
    module(
        "KVTransfer", in: "Transfer",
        [
            "KVProtocols", "KVSystem", "KVEssentials", "KVJSON", "KVDocuments", "KVConfiguration", "KVSnapshot",
            "KVSecurity", "KVStorage", "KVClient", .ifRedis("KVRedisCommands"), .deque, .nioCore, .nioPosix, .nioSSL,
            .system,
        ]),
]

let controller: [Target] = [
    module("KVPlacement", in: "Controller/Placement", ["KVProtocols"]),
    module(
        "KVController", in: "Controller/Core",
        ["KVProtocols", "KVSystem", "KVEssentials", "KVDocuments", "KVPlacement", .logging]),
    module("KVWebUI", in: "Controller/WebUI", ["CAssets"], exclude: ["Assets"]),
    module(
        "KVControllerHTTP", in: "Controller/HTTP",
        [
            "KVProtocols", "KVSystem", "KVDocuments", "KVClient", "KVController", "KVWebUI", "KVHTTP", "KVSecurity",
            "KVLimits", .ifRedis("KVRedisCommands"), .asyncHTTPClient, .hummingbirdCore, .httpTypes, .lifecycle,
            .logging, .nioCore, .nioEmbedded, .nioHTTP1, .nioHTTPCompression, .nioPosix, .nioSSL,
        ]),
]

let server: [Target] = [
    module("KVMigration", in: "Migration", ["KVProtocols", "KVStorage"]),
    module(
        "KVServer", in: "Server",
        [
            "KVProtocols", "KVSystem", "KVEssentials", "KVDocuments", "KVConfiguration", "KVBackends", "CFaults",
            "KVSecurity", "KVLimits", "KVHTTP", "KVStorage", "KVOperations", "KVReplication", "KVPeers", "KVTransport",
            "KVNode", "KVService", "KVMigration",
            "KVNodeHTTP", "KVClient", "KVController", "KVControllerHTTP", .ifRedis("KVRedisCommands"),
            .ifRedis("KVRedisExecutor"), .ifRedis("KVRedisLua"), .ifRedis("KVRedisServer"), .asyncHTTPClient,
            .lifecycle, .logging, .nioCore, .nioHTTP1, .nioPosix, .nioSSL, .unixSignals,
        ]),
]

let library: [Target] = [
    module(
        "KVStore", in: "Library/Store",
        [
            "KVProtocols", "KVSystem", "KVConfiguration", "KVSecurity", "KVLimits", "KVHTTP", "KVOperations", "KVNode",
            "KVService", "KVNodeHTTP", "KVClient", "KVTransfer", "KVServer", .httpTypes, .lifecycle, .logging,
            .nioHTTP1,
        ]),
    module("KVStoreTesting", in: "Library/StoreTesting", ["KVStore", "KVClient", "KVProtocols", "KVSystem", .logging]),
]

let benchmarks: [Target] = [
    module("KVMeasure", in: "Bench/Measure", ["KVSystem", "KVEssentials"]),
    module("KVLoad", in: "Bench/Load", ["KVProtocols", "KVSystem", "KVEssentials", "KVMeasure", .nioCore, .nioPosix]),
    module(
        "KVBackendBench", in: "Bench/Backends", ["KVProtocols", "KVEssentials", "KVConformance", "KVMeasure", .system]),
    module(
        "KVBackendBaselines", in: "Bench/Baselines",
        ["KVProtocols", "KVBackendBench", "CFileSystem", .ifSQLite("CSQLite"), .ifLMDB("CLMDB"), .system]),
]

let commandLine: [Target] = [
    .executableTarget(
        name: "kv",
        dependencies: [
            "CArguments", "CCommit", "CWatchdog", "KVProtocols", "KVSystem", "KVEssentials", "KVDocuments",
            "KVConfiguration", "KVSnapshot", "KVBackends", "KVConformance", "KVSecurity", "KVHTTP", "KVStorage",
            "KVReplication", "KVTransport", "KVClient", "KVTransfer", "KVServer", "KVLoad", "KVBackendBench",
            "KVBackendBaselines",
            "CCrashReport", .ifRedis("KVRedisCommands"), .argumentParser, .asyncHTTPClient, .deque, .lifecycle,
            .logging,
            .nioCore, .nioHTTP1, .nioPosix, .nioSSL, .subprocess, .system, .unixSignals,
        ], path: "Sources/kv", exclude: ["CArguments", "CCommit", "CCrashReport", "CWatchdog"],
        swiftSettings: Settings.strict),
    .target(name: "CArguments", path: "Sources/kv/CArguments"),
    .target(name: "CCommit", path: "Sources/kv/CCommit", cxxSettings: Settings.commit),
    .target(name: "CCrashReport", path: "Sources/kv/CCrashReport"),
    .target(name: "CWatchdog", path: "Sources/kv/CWatchdog"),
]

let testTools: [Target] = [
    testLibrary("KVTestSupport", in: "Support/KVTestSupport"),
    .target(name: "CSerialTests", path: "Tests/Support/CSerialTests"),
    testLibrary("KVSimulatedStorage", in: "Support/SimulatedStorage", ["KVProtocols", "KVSystem"]),
    testLibrary("KVSimulator", in: "Simulation/Simulator", ["KVProtocols", "KVReplication", "KVPlacement"]),
    testLibrary("KVBrokenBackend", in: "Support/BrokenBackend", ["KVProtocols", "KVByteStore"]),
    testLibrary("KVLaxBackend", in: "Support/LaxBackend", ["KVProtocols", "KVSystem"]),
    testLibrary(
        "KVLaxPlugin", in: "Support/LaxPlugin", ["KVLaxBackend", "KVBackendExport", "KVProtocols", "KVSQLiteBackend"]),
    testLibrary(
        "KVSwiftPlugin", in: "Support/SwiftPlugin",
        ["KVBackendExport", "KVProtocols", "CPlugin", .ifSQLite("KVSQLiteBackend")]),
    testProgram(
        "kv-sim", in: "Simulation/SimulatorCommand", ["KVSimulator", "KVReplication", "KVPlacement", "KVProtocols"]),
    testProgram(
        "kv-cluster-sim", in: "Simulation/ClusterSimulator",
        [
            "KVNode", "KVController", "KVDocuments", "KVProtocols", "KVReplication", "KVStorage", "KVPeers",
            "KVTransport", "KVSimulator", "KVSimulatedStorage", "KVOperations", "KVRedisCommands", "KVRedisExecutor",
            "KVMigration", "KVSnapshot", "KVSplittingBackend", "KVLaxBackend", "KVTestSupport", .argumentParser,
            .logging, .nioCore,
        ]),
    testProgram("kv-lax-server", in: "Support/LaxServer", ["KVLaxBackend", "KVServer", "KVSQLiteBackend"]),
    testProgram(
        "kv-conformance-worker", in: "Support/ConformanceWorker",
        ["KVConformance", "KVBackends", "KVBrokenBackend", "KVProtocols", "KVLaxBackend", "KVSQLiteBackend"]),
    testProgram("kv-client-driver", in: "Support/ClientDriver", ["KVClient"]),
    testProgram(
        "kv-cost", in: "Bench/Cost/Program",
        [
            "KVNode", "KVOperations", "KVProtocols", "KVStorage", "KVPeers", "KVTransport", "KVRedisCommands",
            "KVRedisExecutor", "KVLMDBBackend", "KVLimits", .nioCore,
        ]),
]

let testSuites: [Target] = [
    tests("KVProtocolsTests", ["KVProtocols"]),
    tests("KVConfigurationTests", ["KVConfiguration", "KVProtocols"]),
    tests("KVSnapshotTests", ["KVSnapshot", "KVProtocols"]),
    tests("KVTransferTests", ["KVTransfer", "KVClient", "KVDocuments", "KVProtocols", "KVSnapshot", .nioHTTP1]),
    tests(
        "KVBackendsTests",
        [
            "KVProtocols", "KVConformance", "KVBackends", "KVFileBackend", "KVPluginBackend", "KVStorage",
            "KVBrokenBackend", "kv-conformance-worker", "KVByteStore", "KVLaxBackend", "KVSimulatedStorage",
            "KVSplittingBackend", .ifSQLite("KVSQLiteBackend"), .ifLMDB("KVLMDBBackend"),
        ], resources: [.copy("Fixtures")]),
    tests("KVSecurityTests", ["KVSecurity", .logging]),
    tests("KVStorageTests", ["KVStorage", "KVSimulatedStorage", "KVProtocols"]),
    tests("KVReplicationTests", ["KVReplication", "KVSimulator", "KVProtocols"], exclude: ["Transcripts"]),
    tests(
        "KVTransportTests",
        ["KVTransport", "KVPeers", "KVProtocols", "KVReplication", "KVSecurity", .logging, .nioCore, .nioPosix]),
    tests(
        "KVNodeTests",
        [
            "KVNode", "KVController", "KVDocuments", "KVMemoryBackend", "KVFileBackend", "KVProtocols", "KVReplication",
            "KVStorage", "KVPeers", "KVTransport", .logging, .nioCore, .nioPosix,
        ]),
    tests("KVServiceTests", ["KVService", "KVProtocols", "KVOperations", "KVNode", "KVSecurity", "KVLimits"]),
    tests(
        "KVNodeHTTPTests",
        [
            "KVDocuments", "KVNodeHTTP", "KVHTTP", "KVNode", "KVReplication", "KVProtocols", "KVSecurity", "KVService",
            "KVLimits", .hummingbirdCore, .httpTypes, .lifecycle, .logging, .nioCore, .nioEmbedded, .nioHTTP1,
            .nioPosix,
        ]),
    tests("KVRedisTests", ["KVRedisCommands", "KVRedisLua", "KVProtocols"]),
    tests("KVRedisExecutorTests", ["KVRedisExecutor", "KVRedisCommands", "KVOperations", "KVProtocols"]),
    tests(
        "KVRedisServerTests",
        [
            "KVRedisServer", "KVRedisCommands", "KVRedisExecutor", "KVProtocols", "KVOperations", "KVNode",
            "KVSecurity", .logging, .nioCore, .nioEmbedded,
        ]),
    tests(
        "KVClientTests",
        ["KVClient", "KVDocuments", "KVProtocols", .asyncHTTPClient, .nioCore, .nioHTTP1, .nioPosix, .nioSSL]),
    tests("KVPlacementTests", ["KVPlacement", "KVProtocols"]),
    tests(
        "KVControllerTests", ["KVDocuments", "KVController", "KVEssentials", "KVPlacement", "KVProtocols", .logging]),
    tests("KVWebUITests", ["KVWebUI"]),
    tests(
        "KVControllerHTTPTests",
        [
            "KVDocuments", "KVControllerHTTP", "KVController", "KVHTTP", "KVProtocols", "KVSecurity", .asyncHTTPClient,
            .hummingbirdCore, .httpTypes, .lifecycle, .logging, .nioCore, .nioHTTP1, .nioPosix,
        ]),
    tests(
        "KVServerTests",
        [
            "KVServer", "KVBackends", "KVClient", "KVConfiguration", "KVController", "KVProtocols", "KVStorage",
            "KVRedisCommands", "KVRedisExecutor", "KVRedisLua", "KVRedisServer", "KVReplication", "KVPluginBackend",
            .logging, .nioCore, .nioHTTP1, .nioPosix,
        ]),
    tests(
        "KVStoreTests",
        [
            "KVStore", "KVStoreTesting", "KVClient", "KVTransfer", "KVProtocols", "KVMemoryBackend", .lifecycle,
            .logging,
            .unixSignals,
        ]),
    tests("KVLoadTests", ["KVLoad", "KVMeasure", "KVProtocols", .nioCore, .nioPosix]),
    tests(
        "KVBackendBenchTests",
        ["KVProtocols", "KVConformance", "KVBackends", "KVMeasure", "KVBackendBench", "KVBackendBaselines"]),
    tests(
        "KVCommandTests",
        [
            "kv", "KVServer", "KVBackends", "KVClient", "KVConfiguration", "KVDocuments", "KVProtocols", "KVTransfer",
            .argumentParser, .asyncHTTPClient, .logging, .nioCore, .nioHTTP1, .nioPosix,
        ]),
    tests(
        "KVClusterTests", ["kv", "KVServer", "KVStore", "KVClient", "KVDocuments", "KVProtocols", .logging],
        kind: "System"),
]

let layers: [[Target]] = [
    contracts, common, backends, network, node, redis, clients, controller, server, library, benchmarks, commandLine,
    testTools, testSuites,
]

let package = Package(
    name: "kvstore",
    products: [
        .executable(name: "kv", targets: ["kv"]),
        .executable(name: "kv-sim", targets: ["kv-sim"]),
        .library(name: "KVStore", targets: ["KVStore"]),
        .library(name: "KVStoreTesting", targets: ["KVStoreTesting"]),
        .library(name: "KVProtocols", targets: ["KVProtocols"]),
        .library(name: "KVClient", targets: ["KVClient"]),
        .library(name: "KVTransfer", targets: ["KVTransfer"]),
        .library(name: "KVServer", targets: ["KVServer"]),
        .library(name: "KVConformance", targets: ["KVConformance"]),
        .library(name: "KVBackends", targets: ["KVBackends"]),
        .library(name: "KVByteStore", targets: ["KVByteStore"]),
        .library(name: "KVBackendExport", targets: ["KVBackendExport"]),
    ],
    traits: [
        .trait(name: "SQLite", description: "The sqlite backend (needs libsqlite3)"),
        .trait(name: "LMDB", description: "The lmdb backend (needs liblmdb)"),
        .trait(name: "Redis", description: "The Redis listener (needs Lua 5.1, lua-cjson and lua-bitop)"),
        .default(enabledTraits: ["SQLite", "LMDB", "Redis"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-nio", from: "2.101.2"),
        .package(url: "https://github.com/apple/swift-nio-extras", from: "1.35.0"),
        // ClusterCertificates and HTTPCodec rely on details of these two that a minor release may change.
        .package(url: "https://github.com/apple/swift-nio-ssl", .upToNextMinor(from: "2.37.6")),
        .package(url: "https://github.com/hummingbird-project/hummingbird", .upToNextMinor(from: "2.28.1"), traits: []),
        .package(url: "https://github.com/swift-server/async-http-client", from: "1.37.0"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
        .package(url: "https://github.com/apple/swift-http-types", from: "1.8.0"),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.0"),
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.0"),
        .package(url: "https://github.com/apple/swift-collections.git", from: "1.6.0"),
        .package(url: "https://github.com/apple/swift-system.git", from: "1.8.1"),
        .package(url: "https://github.com/swiftlang/swift-subprocess", from: "1.0.2", traits: []),
    ],
    targets: layers.flatMap { $0 },
    swiftLanguageModes: [.v6]
)

// MARK: - Optional targets

if Settings.isFuzzing {
    package.targets += [
        .target(
            name: "KVFuzzTargets", dependencies: Settings.fuzzed.map { .byName(name: $0) } + ["KVPeers", .nioCore],
            path: "Tests/Fuzz/Targets",
            swiftSettings: Settings.strict + Settings.instrumented),
        .executableTarget(
            name: "kv-fuzz", dependencies: ["KVFuzzTargets"], path: "Tests/Fuzz/Driver",
            linkerSettings: [.unsafeFlags(["-sanitize=fuzzer,address"])]),
    ]
}

// The Makefile's debug builds add the libraries that tests load as plugins.
if Context.environment["WITH_TEST_PLUGINS"] != nil {
    package.products += [
        .library(name: "kv_lax_plugin", type: .dynamic, targets: ["KVLaxPlugin"]),
        .library(name: "kv_swift_plugin", type: .dynamic, targets: ["KVSwiftPlugin"]),
    ]
}

// The examples are packages of their own. `make examples` adds their products here, which saves further builds.
if Context.environment["WITH_EXAMPLES"] != nil {
    package.products.append(.library(name: "kv_example", type: .dynamic, targets: ["LMDBStore"]))
    package.targets += [
        .systemLibrary(name: "LibLMDB", path: "Examples/LMDBStore/Sources/LibLMDB"),
        .target(
            name: "LMDBStore", dependencies: ["LibLMDB", "KVByteStore", "KVBackendExport"],
            path: "Examples/LMDBStore/Sources/LMDBStore", packageAccess: false),
        .executableTarget(
            name: "kv-example-hello", dependencies: ["KVStore"], path: "Examples/Embedding/Sources/hello",
            packageAccess: false),
        .executableTarget(
            name: "kv-example-sessions",
            dependencies: ["KVStore", .product(name: "Hummingbird", package: "hummingbird")],
            path: "Examples/Embedding/Sources/sessions", packageAccess: false),
    ]
}

// `make unit` keeps one test target and its dependencies, because SwiftPM always builds and links all test targets.
// The list of packages stays, so that Package.resolved does not change.
if let only = Context.environment["ONLY_TESTS"] {
    var kept: Set<String> = []
    var pending = [only]
    while let name = pending.popLast() {
        guard kept.insert(name).inserted else { continue }
        for dependency in package.targets.first(where: { $0.name == name })?.dependencies ?? [] {
            switch dependency {
            case .byNameItem(let name, _), .targetItem(let name, _): pending.append(name)
            default: break
            }
        }
    }
    package.targets.removeAll { !kept.contains($0.name) }
    package.products = []
}

// MARK: - Helpers

func module(_ name: String, in path: String, _ dependencies: [Target.Dependency] = [], exclude: [String] = []) -> Target
{
    .target(
        name: name, dependencies: dependencies, path: "Sources/\(path)", exclude: exclude,
        swiftSettings: Settings.of(module: name, isInlined: inlined.contains(name)))
}

func testLibrary(_ name: String, in path: String, _ dependencies: [Target.Dependency] = []) -> Target {
    .target(
        name: name, dependencies: dependencies, path: "Tests/\(path)",
        swiftSettings: Settings.strict + Settings.testable(name))
}

func testProgram(_ name: String, in path: String, _ dependencies: [Target.Dependency]) -> Target {
    .executableTarget(name: name, dependencies: dependencies, path: "Tests/\(path)", swiftSettings: Settings.strict)
}

func tests(
    _ name: String, _ dependencies: [Target.Dependency], kind: String = "Unit", exclude: [String] = [],
    resources: [Resource] = []
) -> Target {
    .testTarget(
        name: name, dependencies: dependencies + ["KVTestSupport", "CSerialTests"], path: "Tests/\(kind)/\(name)",
        exclude: exclude, resources: resources, swiftSettings: Settings.strict + Settings.testIndex)
}

extension Target.Dependency {
    static let nioCore: Self = .product(name: "NIOCore", package: "swift-nio")
    static let nioPosix: Self = .product(name: "NIOPosix", package: "swift-nio")
    static let nioEmbedded: Self = .product(name: "NIOEmbedded", package: "swift-nio")
    static let nioHTTP1: Self = .product(name: "NIOHTTP1", package: "swift-nio")
    static let nioHTTPCompression: Self = .product(name: "NIOHTTPCompression", package: "swift-nio-extras")
    static let nioSSL: Self = .product(name: "NIOSSL", package: "swift-nio-ssl")
    static let hummingbirdCore: Self = .product(name: "HummingbirdCore", package: "hummingbird")
    static let httpTypes: Self = .product(name: "HTTPTypes", package: "swift-http-types")
    static let asyncHTTPClient: Self = .product(name: "AsyncHTTPClient", package: "async-http-client")
    static let lifecycle: Self = .product(name: "ServiceLifecycle", package: "swift-service-lifecycle")
    static let unixSignals: Self = .product(name: "UnixSignals", package: "swift-service-lifecycle")
    static let logging: Self = .product(name: "Logging", package: "swift-log")
    static let argumentParser: Self = .product(name: "ArgumentParser", package: "swift-argument-parser")
    static let deque: Self = .product(name: "DequeModule", package: "swift-collections")
    static let subprocess: Self = .product(name: "Subprocess", package: "swift-subprocess")
    static let system: Self = .product(name: "SystemPackage", package: "swift-system")

    static func ifSQLite(_ name: String) -> Self { .target(name: name, condition: .when(traits: ["SQLite"])) }
    static func ifLMDB(_ name: String) -> Self { .target(name: name, condition: .when(traits: ["LMDB"])) }
    static func ifRedis(_ name: String) -> Self { .target(name: name, condition: .when(traits: ["Redis"])) }
}

// MARK: - Compiler settings

enum Settings {
    /// In async functions, Swift 6.3's dead store elimination can remove a store that only one later path overwrites.
    /// This cost keeps it within one basic block. Tests/System/Compiler has a program that shows the bug.
    static let storeFix = ["-Xllvm", "-dse-memoryssa-otherbb-cost=1000"]

    static let base: [SwiftSetting] = [
        .enableUpcomingFeature("ExistentialAny"),
        .enableUpcomingFeature("MemberImportVisibility"),
        .unsafeFlags(storeFix, .when(configuration: .release)),
    ]

    static let strict: [SwiftSetting] = base + [.enableUpcomingFeature("InternalImportsByDefault")]

    static func of(module name: String, isInlined: Bool) -> [SwiftSetting] {
        (isInlined ? base : strict) + asDependency + testable(name) + optimizedInDebug(name)
            + (isFuzzing && fuzzed.contains(name) ? instrumented : [])
    }

    /// The cluster simulator imports these modules with `@testable`. It therefore runs the code that we ship, and needs
    /// no build of its own.
    static func testable(_ name: String) -> [SwiftSetting] {
        let simulated = [
            "KVNode", "KVStorage", "KVTransport", "KVController", "KVRedisCommands", "KVRedisExecutor",
            "KVSimulatedStorage", "KVSimulator",
        ]
        return simulated.contains(name) ? [.unsafeFlags(["-enable-testing"], .when(configuration: .release))] : []
    }

    /// The Makefile's debug builds optimize two small modules, whose loops over bytes would otherwise take much of the
    /// tests' time. Their assertions and bounds checks stay on.
    static func optimizedInDebug(_ name: String) -> [SwiftSetting] {
        guard Context.environment["OPTIMIZE_CODECS"] != nil, ["KVProtocols", "KVJSON"].contains(name) else { return [] }
        return [.unsafeFlags(["-O", "-assert-config", "Debug"] + storeFix, .when(configuration: .debug))]
    }

    /// As a dependency, these sources never change. Compiling each module in one process is then cheaper than by file.
    static var asDependency: [SwiftSetting] {
        guard Context.packageDirectory.split(separator: "/").dropLast().last == "checkouts" else { return [] }
        let wholeModule = ["-whole-module-optimization", "-no-emit-module-separately-wmo", "-disable-batch-mode"]
        return [.unsafeFlags(wholeModule + ["-num-threads", "2"], .when(configuration: .debug))]
    }

    /// Tests/Fuzz/run builds the fuzzer, and instruments the modules that have decoders.
    static let isFuzzing = Context.environment["ONLY_TESTS"] == "kv-fuzz"
    static let fuzzed = ["KVProtocols", "KVTransport", "KVJSON", "KVRedisServer", "KVSnapshot"]
    static let instrumented: [SwiftSetting] = [.unsafeFlags(["-O", "-sanitize=fuzzer,address"])]

    /// The Makefile builds without an index, which is faster. SwiftPM still needs one to discover tests.
    static var testIndex: [SwiftSetting] {
        guard let store = Context.environment["TEST_INDEX_STORE"] else { return [] }
        return [.unsafeFlags(["-index-store-path", store, "-index-ignore-system-modules"])]
    }

    /// `KV_COMMIT` sets the commit that `kv version` prints, for builds outside a git clone.
    static var commit: [CXXSetting] {
        let text = Context.environment["KV_COMMIT"] ?? ""
        let commit = text.filter { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-") }
        return commit.isEmpty ? [] : [.define("KV_COMMIT", to: "\"\(commit)\"")]
    }
}
