// swift-tools-version: 6.2
import PackageDescription

let store: Target.Dependency = .product(name: "KVStore", package: "kvstore")

let package = Package(
    name: "Embedding",
    dependencies: [
        // In your own package: .package(url: "https://.../kvstore", from: "0.6.0", traits: ["LMDB"])
        // Naming the traits that you use leaves out the others: here SQLite, Redis and Lua.
        .package(name: "kvstore", path: "../..", traits: ["LMDB"]),
        .package(url: "https://github.com/hummingbird-project/hummingbird", from: "2.28.1"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
    ],
    targets: [
        .executableTarget(name: "hello", dependencies: [store]),
        .executableTarget(
            name: "sessions",
            dependencies: [
                store, .product(name: "Hummingbird", package: "hummingbird"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
            ]),
    ]
)
