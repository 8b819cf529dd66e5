// swift-tools-version: 6.2
import PackageDescription

// ARCHITECTURE.md explains what each module is for.

/// In async functions, Swift 6.3's dead store elimination can remove a store that only one later path overwrites. This
/// cost keeps it within one basic block. Tests/System/Compiler has a program that shows the bug.
let storeFix = ["-Xllvm", "-dse-memoryssa-otherbb-cost=1000"]

let common: [SwiftSetting] = [
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("MemberImportVisibility"),
    .unsafeFlags(storeFix, .when(configuration: .release)),
]

let strict: [SwiftSetting] = common + [.enableUpcomingFeature("InternalImportsByDefault")]

/// Other modules specialize and inline the code of these, which every request runs. A single import that is not public
/// would turn that off for its whole module, so `.ci/check-rooms` forbids them.
let inlined = ["KVProtocols", "KVSystem", "KVJSON", "KVOperations", "KVReplication", "KVStorage", "KVRedisCommands"]

/// The cluster simulator imports these with `@testable`. So it runs the code that we ship, and needs no build of its
/// own.
let simulated = ["KVNode", "KVStorage", "KVTransport", "KVController", "KVRedisCommands", "KVRedisExecutor"]
let testable: [SwiftSetting] = [.unsafeFlags(["-enable-testing"], .when(configuration: .release))]

/// The Makefile's debug builds optimize these small modules, whose loops over bytes would otherwise take much of the
/// tests' time. Their assertions and bounds checks stay on.
let hashesAndCodecs = Context.environment["OPTIMIZE_CODECS"] == nil ? [] : ["KVProtocols", "KVJSON"]
let checkedButFast: [SwiftSetting] = [
    .unsafeFlags(["-O", "-assert-config", "Debug"] + storeFix, .when(configuration: .debug))
]

/// As a dependency, these sources never change. Compiling each module in one process is then cheaper than by file.
let isDependency = Context.packageDirectory.split(separator: "/").dropLast().last == "checkouts"
let wholeModule = ["-whole-module-optimization", "-no-emit-module-separately-wmo", "-disable-batch-mode"]
let asDependency: [SwiftSetting] =
    isDependency ? [.unsafeFlags(wholeModule + ["-num-threads", "2"], .when(configuration: .debug))] : []

/// Tests/Fuzz/run builds the fuzzer, and instruments the modules that have decoders.
let isFuzzing = Context.environment["ONLY_TESTS"] == "kv-fuzz"
let fuzzed = ["KVProtocols", "KVTransport", "KVJSON", "KVRedisServer", "KVSnapshot"]
let instrumented: [SwiftSetting] = [.unsafeFlags(["-O", "-sanitize=fuzzer,address"])]

func room(
    _ name: String, _ path: String, _ dependencies: [Target.Dependency] = [], exclude: [String] = [],
    settings: [SwiftSetting] = []
) -> Target {
    .target(
        name: name, dependencies: dependencies, path: "Sources/\(path)", exclude: exclude,
        swiftSettings: (inlined.contains(name) ? common : strict) + settings + asDependency
            + (simulated.contains(name) ? testable : []) + (hashesAndCodecs.contains(name) ? checkedButFast : [])
            + (isFuzzing && fuzzed.contains(name) ? instrumented : []))
}

/// The Makefile builds without an index, which is faster. SwiftPM's test discovery still needs one for test targets.
let testIndex: [SwiftSetting] =
    Context.environment["TEST_INDEX_STORE"].map {
        [.unsafeFlags(["-index-store-path", $0, "-index-ignore-system-modules"])]
    } ?? []

func tests(
    _ name: String, _ dependencies: [Target.Dependency], kind: String = "Unit", exclude: [String] = [],
    resources: [Resource] = []
) -> Target {
    .testTarget(
        name: name, dependencies: dependencies + ["KVTestSupport"], path: "Tests/\(kind)/\(name)", exclude: exclude,
        resources: resources, swiftSettings: strict + testIndex)
}

func withRedis(_ name: String) -> Target.Dependency { .target(name: name, condition: .when(traits: ["Redis"])) }

/// `KV_COMMIT` sets the commit that `kv version` prints, for builds outside a git clone.
let commit = (Context.environment["KV_COMMIT"] ?? "").filter { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-") }

let nioCore: Target.Dependency = .product(name: "NIOCore", package: "swift-nio")
let nioPosix: Target.Dependency = .product(name: "NIOPosix", package: "swift-nio")
let nioEmbedded: Target.Dependency = .product(name: "NIOEmbedded", package: "swift-nio")
let nioHTTP1: Target.Dependency = .product(name: "NIOHTTP1", package: "swift-nio")
let nioHTTPCompression: Target.Dependency = .product(name: "NIOHTTPCompression", package: "swift-nio-extras")
let nioSSL: Target.Dependency = .product(name: "NIOSSL", package: "swift-nio-ssl")
let hummingbirdCore: Target.Dependency = .product(name: "HummingbirdCore", package: "hummingbird")
let httpTypes: Target.Dependency = .product(name: "HTTPTypes", package: "swift-http-types")
let asyncHTTPClient: Target.Dependency = .product(name: "AsyncHTTPClient", package: "async-http-client")
let lifecycle: Target.Dependency = .product(name: "ServiceLifecycle", package: "swift-service-lifecycle")
let unixSignals: Target.Dependency = .product(name: "UnixSignals", package: "swift-service-lifecycle")
let logging: Target.Dependency = .product(name: "Logging", package: "swift-log")
let argumentParser: Target.Dependency = .product(name: "ArgumentParser", package: "swift-argument-parser")

let package = Package(
    name: "kvstore",
    products: [
        .executable(name: "kv", targets: ["kv"]),
        .executable(name: "kv-sim", targets: ["kv-sim"]),
        .library(name: "KVStore", targets: ["KVStore"]),
        .library(name: "KVStoreTesting", targets: ["KVStoreTesting"]),
        .library(name: "KVProtocols", targets: ["KVProtocols"]),
        .library(name: "KVClient", targets: ["KVClient"]),
        .library(name: "KVServer", targets: ["KVServer"]),
        .library(name: "KVConformance", targets: ["KVConformance"]),
        .library(name: "KVBackends", targets: ["KVBackends"]),
        .library(name: "KVByteStore", targets: ["KVByteStore"]),
        .library(name: "KVBackendExport", targets: ["KVBackendExport"]),
        .library(name: "kv_lax_plugin", type: .dynamic, targets: ["KVLaxPlugin"]),
        .library(name: "kv_swift_plugin", type: .dynamic, targets: ["KVSwiftPlugin"]),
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
    ],
    targets: [
        // Contracts
        .systemLibrary(name: "CChecksum", path: "Sources/KVProtocols/CChecksum"),
        room("KVProtocols", "KVProtocols/Contracts", ["CChecksum"]),
        .target(name: "CAssets", path: "Sources/CAssets"),
        room(
            "KVConfiguration", "KVProtocols/Configuration", ["KVProtocols", "KVJSON", "CAssets"], exclude: ["Assets"]),
        .systemLibrary(name: "CTrace", path: "Sources/KVProtocols/CTrace"),
        room("KVConformance", "KVProtocols/Conformance", ["KVProtocols", "KVSystem", "CTrace"]),
        room("KVDocuments", "KVProtocols/Documents"),
        room("KVJSON", "JSON", ["KVProtocols"]),

        // Files, locks, threads, clocks and the terminal
        room("KVSystem", "System", ["KVProtocols", "CFileSystem"]),
        // What we need beyond FoundationEssentials. All of Foundation would add ICU to the binary.
        room("KVEssentials", "Essentials", ["KVSystem"]),

        // Backends
        .systemLibrary(
            name: "CSQLite", path: "Sources/Backends/CSQLite", pkgConfig: "sqlite3",
            providers: [.apt(["libsqlite3-dev"])]),
        .systemLibrary(
            name: "CLMDB", path: "Sources/Backends/CLMDB", pkgConfig: "lmdb",
            providers: [.apt(["liblmdb-dev"])]),
        .target(name: "CFaults", path: "Sources/Backends/CFaults"),
        room("KVMemoryBackend", "Backends/Memory", ["KVProtocols"]),
        .systemLibrary(name: "CFileSystem", path: "Sources/Backends/CFileSystem"),
        room("KVFileBackend", "Backends/File", ["KVProtocols", "CFileSystem"]),
        room(
            "KVSQLiteBackend", "Backends/SQLite",
            ["KVProtocols", "CFaults", .target(name: "CSQLite", condition: .when(traits: ["SQLite"]))]),
        room(
            "KVLMDBBackend", "Backends/LMDB",
            ["KVProtocols", "CFaults", .target(name: "CLMDB", condition: .when(traits: ["LMDB"]))]),
        // Seen by the plugin backend here, and by whoever writes an engine elsewhere.
        .systemLibrary(name: "CPlugin", path: "Sources/Backends/CPlugin"),
        room("KVByteStore", "Backends/Bytes", ["KVProtocols", "KVSystem"]),
        room("KVPluginBackend", "Backends/Plugin", ["KVProtocols", "KVByteStore", "CPlugin"]),
        room("KVBackendExport", "Backends/Export", ["KVProtocols", "KVByteStore", "CPlugin"]),
        room("KVSplittingBackend", "Backends/Splitting", ["KVProtocols"]),
        room(
            "KVBackends", "Backends/Registry",
            [
                "KVProtocols", "KVSystem", "KVMemoryBackend", "KVFileBackend", "KVPluginBackend", "KVSplittingBackend",
                .target(name: "KVSQLiteBackend", condition: .when(traits: ["SQLite"])),
                .target(name: "KVLMDBBackend", condition: .when(traits: ["LMDB"])),
            ]),

        // Benchmarks
        room("KVMeasure", "Bench/Measure", ["KVSystem"]),
        room("KVBackendBench", "Bench/Engines", ["KVProtocols", "KVConformance", "KVMeasure"]),
        room(
            "KVBackendBaselines", "Bench/Baselines",
            [
                "KVProtocols", "KVBackendBench", "CFileSystem",
                .target(name: "CSQLite", condition: .when(traits: ["SQLite"])),
                .target(name: "CLMDB", condition: .when(traits: ["LMDB"])),
            ]),
        room("KVLoad", "Bench/Load", ["KVProtocols", "KVSystem", "KVMeasure", nioCore, nioPosix]),

        // What both kinds of server share
        room(
            "KVSecurity", "Server/Security",
            ["KVProtocols", "KVSystem", "KVEssentials", logging, nioCore, nioEmbedded, nioSSL]),
        room(
            "KVLimits", "Server/Limits", ["KVSecurity", "KVSystem"]),
        room(
            "KVHTTP", "Server/HTTP",
            [
                "KVProtocols", "KVSystem", "KVDocuments", "KVSecurity", hummingbirdCore, httpTypes, lifecycle, logging,
                nioCore,
                nioHTTP1, "CAssets", nioEmbedded, "KVLimits", "KVJSON",
            ],
            exclude: ["Assets"]),

        // Node
        room("KVStorage", "Node/Storage", ["KVProtocols", "KVSystem"]),
        room("KVOperations", "Node/Operations", ["KVProtocols"]),
        room("KVReplication", "Node/Replication", ["KVProtocols", "KVOperations"]),
        room(
            "KVTransport", "Node/Transport",
            ["KVProtocols", "KVSystem", "KVReplication", "KVSecurity", nioCore, nioPosix, logging]),
        room(
            "KVNode", "Node/Core",
            ["KVProtocols", "KVSystem", "KVReplication", "KVStorage", "KVTransport", logging, nioCore]),
        room(
            "KVService", "Node/Service",
            ["KVProtocols", "KVSystem", "KVOperations", "KVNode", "KVSecurity", "KVLimits"]),
        room(
            "KVNodeHTTP", "Node/HTTP",
            [
                "KVProtocols", "KVDocuments", "KVNode", "KVOperations", "KVService", "KVHTTP", "KVSecurity", "KVLimits",
                "KVSnapshot", hummingbirdCore,
                httpTypes, lifecycle,
                logging, nioCore,
            ]),

        // Redis
        room("KVRedisCommands", "Redis/Commands", ["KVProtocols"]),
        // Linked statically, so that packages and images need no further shared libraries. See strings.c for --wrap.
        .target(
            name: "CLua", path: "Sources/Redis/CLua", cSettings: [.define("KV_LUA", .when(traits: ["Redis"]))],
            linkerSettings: ["lua5.1-cjson", "lua5.1-bitop", "lua5.1"].map {
                .linkedLibrary(":lib\($0).a", .when(traits: ["Redis"]))
            } + [.unsafeFlags(["-Xlinker", "--wrap=luaS_newlstr"], .when(traits: ["Redis"]))]),
        room(
            "KVRedisLua", "Redis/Lua",
            ["KVProtocols", "KVRedisCommands", .target(name: "CLua", condition: .when(traits: ["Redis"]))]),
        room("KVRedisExecutor", "Redis/Executor", ["KVProtocols", "KVOperations", "KVRedisCommands"]),
        room(
            "KVRedisServer", "Redis/Server",
            [
                "KVProtocols", "KVSystem", "KVOperations", "KVNode", "KVSecurity", "KVRedisCommands", "KVRedisExecutor",
                "KVLimits", lifecycle, logging, nioCore, nioPosix, nioSSL,
            ]),

        // Controller
        room("KVPlacement", "Controller/Placement", ["KVProtocols"]),
        room("KVController", "Controller/Core", ["KVProtocols", "KVSystem", "KVDocuments", "KVPlacement", logging]),
        room("KVWebUI", "Controller/WebUI", ["CAssets"], exclude: ["Assets"]),
        room(
            "KVControllerHTTP", "Controller/HTTP",
            [
                "KVProtocols", "KVDocuments", "KVClient", "KVController", "KVHTTP", "KVSecurity", "KVWebUI",
                "KVLimits", "KVSystem", withRedis("KVRedisCommands"),
                hummingbirdCore,
                httpTypes, lifecycle, asyncHTTPClient, logging, nioCore, nioEmbedded, nioHTTP1,
                nioHTTPCompression, nioPosix, nioSSL,
            ]),

        // For programs that use a cluster
        room(
            "KVClient", "Clients/Swift",
            [
                "KVProtocols", "KVSystem", "KVDocuments", "KVJSON", "KVSecurity", asyncHTTPClient, nioCore, nioHTTP1,
                nioPosix, nioSSL,
            ],
            exclude: ["README.md"]),

        // A node or a controller as a process
        room(
            "KVServer", "Server/Processes",
            [
                "KVProtocols", "KVSystem", "KVDocuments", "KVConfiguration", "KVBackends", "KVClient", "KVStorage",
                "KVTransport",
                "KVNode", "KVSecurity", "KVHTTP", "KVNodeHTTP", "KVController", "KVControllerHTTP", asyncHTTPClient,
                lifecycle, unixSignals, logging, nioCore, nioHTTP1, nioPosix, nioSSL, "CFaults", "KVService",
                "KVOperations", "KVEssentials",
            ] + ["KVRedisCommands", "KVRedisExecutor", "KVRedisLua", "KVRedisServer"].map(withRedis)),

        // A node inside another program
        room(
            "KVStore", "Library/Store",
            [
                "KVProtocols", "KVSystem", "KVConfiguration", "KVClient", "KVServer", "KVNode", "KVOperations",
                "KVService", "KVNodeHTTP", "KVHTTP", "KVLimits", "KVSecurity", httpTypes, lifecycle, logging,
            ]),
        room("KVStoreTesting", "Library/Testing", ["KVStore", "KVClient", "KVProtocols", "KVSystem", logging]),

        // The command
        room("KVSnapshot", "kv/Snapshot", ["KVProtocols"]),
        .target(name: "CArguments", path: "Sources/kv/CArguments"),
        .target(name: "CWatchdog", path: "Sources/kv/CWatchdog"),
        .target(
            name: "CCommit", path: "Sources/kv/CCommit",
            cxxSettings: commit.isEmpty ? [] : [.define("KV_COMMIT", to: "\"\(commit)\"")]),
        .executableTarget(
            name: "kv",
            dependencies: [
                "CArguments",
                "CCommit",
                "CWatchdog",
                "KVSystem", "KVEssentials",
                "KVProtocols", "KVConfiguration", "KVConformance", "KVBackends", "KVBackendBench", "KVBackendBaselines",
                "KVLoad", "KVClient", "KVDocuments", "KVServer", "KVReplication", "KVStorage", "KVSnapshot",
                "KVTransport",
                "KVSecurity", "KVHTTP", withRedis("KVRedisCommands"),
                argumentParser, asyncHTTPClient, lifecycle, unixSignals, logging, nioCore, nioHTTP1, nioPosix, nioSSL,
            ],
            path: "Sources/kv", exclude: ["CArguments", "CCommit", "CWatchdog", "Snapshot"], swiftSettings: strict),

        // Tests
        .target(name: "KVTestSupport", path: "Tests/Support/KVTestSupport", swiftSettings: strict),
        .target(
            name: "KVSimulatedStorage", dependencies: ["KVProtocols", "KVSystem"],
            path: "Tests/Support/SimulatedStorage", swiftSettings: strict + testable),
        .target(
            name: "KVSimulator", dependencies: ["KVProtocols", "KVReplication", "KVPlacement"],
            path: "Tests/Simulation/Simulator", swiftSettings: strict + testable),
        .executableTarget(
            name: "kv-sim", dependencies: ["KVSimulator", "KVReplication", "KVPlacement", "KVProtocols"],
            path: "Tests/Simulation/SimulatorCommand",
            swiftSettings: strict),
        .executableTarget(
            name: "kv-cluster-sim",
            dependencies: [
                "KVNode", "KVController", "KVDocuments", "KVProtocols", "KVReplication", "KVStorage", "KVTransport",
                "KVSimulator", "KVSimulatedStorage", "KVOperations", "KVRedisCommands", "KVRedisExecutor",
                "KVSplittingBackend", "KVLaxBackend", "KVTestSupport", argumentParser, logging, nioCore,
            ], path: "Tests/Simulation/ClusterSimulator", swiftSettings: strict),
        .target(
            name: "KVBrokenBackend", dependencies: ["KVProtocols", "KVByteStore"], path: "Tests/Support/BrokenBackend",
            swiftSettings: strict),
        .target(
            name: "KVSwiftPlugin",
            dependencies: [
                "KVBackendExport", "KVProtocols", "CPlugin",
                .target(name: "KVSQLiteBackend", condition: .when(traits: ["SQLite"])),
            ], path: "Tests/Support/SwiftPlugin", swiftSettings: strict),
        .target(
            name: "KVLaxBackend", dependencies: ["KVProtocols", "KVSystem"], path: "Tests/Support/LaxBackend",
            swiftSettings: strict),
        .target(
            name: "KVLaxPlugin", dependencies: ["KVLaxBackend", "KVBackendExport", "KVProtocols", "KVSQLiteBackend"],
            path: "Tests/Support/LaxPlugin", swiftSettings: strict),
        .executableTarget(
            name: "kv-lax-server", dependencies: ["KVLaxBackend", "KVServer", "KVSQLiteBackend"],
            path: "Tests/Support/LaxServer", swiftSettings: strict),
        .executableTarget(
            name: "kv-conformance-worker",
            dependencies: [
                "KVConformance", "KVBackends", "KVBrokenBackend", "KVProtocols", "KVLaxBackend", "KVSQLiteBackend",
            ],
            path: "Tests/Support/ConformanceWorker", swiftSettings: strict),
        .executableTarget(
            name: "kv-client-driver", dependencies: ["KVClient"], path: "Tests/Support/ClientDriver",
            swiftSettings: strict),
        .executableTarget(
            name: "kv-cost",
            dependencies: [
                "KVNode", "KVOperations", "KVProtocols", "KVStorage", "KVTransport", "KVRedisCommands",
                "KVRedisExecutor", "KVLMDBBackend", nioCore,
            ], path: "Tests/Bench/Cost/Program", swiftSettings: strict),
        tests("KVProtocolsTests", ["KVProtocols"]),
        tests("KVConfigurationTests", ["KVConfiguration", "KVProtocols"]),
        tests(
            "KVBackendsTests",
            [
                "KVProtocols", "KVConformance", "KVBackends", "KVFileBackend", "KVPluginBackend", "KVStorage",
                "KVBrokenBackend", "kv-conformance-worker", "KVByteStore", "KVLaxBackend", "KVSimulatedStorage",
                "KVSplittingBackend",
                .target(name: "KVSQLiteBackend", condition: .when(traits: ["SQLite"])),
                .target(name: "KVLMDBBackend", condition: .when(traits: ["LMDB"])),
            ], resources: [.copy("Fixtures")]),
        tests("KVLoadTests", ["KVLoad", "KVMeasure", "KVProtocols", nioCore, nioPosix]),
        tests(
            "KVBackendBenchTests",
            ["KVProtocols", "KVConformance", "KVBackends", "KVMeasure", "KVBackendBench", "KVBackendBaselines"]),
        tests("KVReplicationTests", ["KVReplication", "KVSimulator", "KVProtocols"], exclude: ["Transcripts"]),
        tests("KVStorageTests", ["KVStorage", "KVSimulatedStorage", "KVProtocols"]),
        tests("KVSnapshotTests", ["KVSnapshot", "KVProtocols"]),
        tests("KVSecurityTests", ["KVSecurity", logging]),
        tests(
            "KVTransportTests",
            ["KVTransport", "KVProtocols", "KVReplication", "KVSecurity", nioCore, nioPosix, logging]),
        tests(
            "KVNodeTests",
            [
                "KVNode", "KVController", "KVDocuments", "KVMemoryBackend", "KVFileBackend", "KVProtocols",
                "KVReplication",
                "KVStorage", "KVTransport", logging, nioCore, nioPosix,
            ]),
        tests(
            "KVServiceTests", ["KVService", "KVProtocols", "KVOperations", "KVNode", "KVSecurity", "KVLimits"]),
        tests(
            "KVNodeHTTPTests",
            [
                "KVDocuments", "KVNodeHTTP", "KVHTTP", "KVNode", "KVReplication", "KVProtocols", "KVSecurity",
                "KVService", "KVLimits",
                hummingbirdCore,
                httpTypes,
                lifecycle,
                logging, nioCore, nioEmbedded, nioHTTP1, nioPosix,
            ]),
        tests("KVRedisTests", ["KVRedisCommands", "KVRedisLua", "KVProtocols"]),
        tests(
            "KVRedisServerTests",
            [
                "KVRedisServer", "KVRedisCommands", "KVRedisExecutor", "KVProtocols", "KVOperations", "KVNode",
                "KVSecurity", logging, nioCore, nioEmbedded,
            ]),
        tests("KVRedisExecutorTests", ["KVRedisExecutor", "KVRedisCommands", "KVOperations", "KVProtocols"]),
        tests("KVPlacementTests", ["KVPlacement", "KVProtocols"]),
        tests("KVControllerTests", ["KVDocuments", "KVController", "KVPlacement", "KVProtocols", logging]),
        tests("KVWebUITests", ["KVWebUI"]),
        tests(
            "KVControllerHTTPTests",
            [
                "KVDocuments", "KVControllerHTTP", "KVController", "KVHTTP", "KVProtocols", "KVSecurity",
                hummingbirdCore, httpTypes,
                asyncHTTPClient,
                lifecycle, logging, nioCore, nioHTTP1, nioPosix,
            ]),
        tests(
            "KVCommandTests",
            [
                "kv", "KVServer", "KVBackends", "KVClient", "KVConfiguration", "KVDocuments", "KVProtocols",
                argumentParser,
                asyncHTTPClient, logging, nioCore, nioHTTP1, nioPosix,
            ]),
        tests(
            "KVServerTests",
            [
                "KVServer", "KVBackends", "KVClient", "KVConfiguration", "KVController", "KVProtocols", "KVStorage",
                "KVRedisCommands", "KVRedisExecutor", "KVRedisLua", "KVRedisServer", "KVReplication", logging, nioCore,
                nioHTTP1,
                nioPosix,
            ]),
        tests(
            "KVStoreTests",
            [
                "KVStore", "KVStoreTesting", "KVClient", "KVProtocols", "KVMemoryBackend", lifecycle, unixSignals,
                logging,
            ]),
        tests(
            "KVClientTests",
            [
                "KVClient", "KVDocuments", "KVProtocols", asyncHTTPClient, nioCore, nioHTTP1, nioPosix, nioSSL,
            ]),
        tests(
            "KVClusterTests", ["kv", "KVServer", "KVStore", "KVClient", "KVDocuments", "KVProtocols", logging],
            kind: "System"),
    ],
    swiftLanguageModes: [.v6]
)

if isFuzzing {
    package.targets += [
        .target(
            name: "KVFuzzTargets", dependencies: fuzzed.map { .byName(name: $0) } + [nioCore],
            path: "Tests/Fuzz/Targets",
            swiftSettings: strict + instrumented),
        .executableTarget(
            name: "kv-fuzz", dependencies: ["KVFuzzTargets"], path: "Tests/Fuzz/Driver",
            linkerSettings: [.unsafeFlags(["-sanitize=fuzzer,address"])]),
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
        .executableTarget(
            name: "kv-library-bench", dependencies: ["KVStoreTesting", "KVClient", "KVProtocols"],
            path: "Tests/Bench/Library",
            swiftSettings: strict),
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
