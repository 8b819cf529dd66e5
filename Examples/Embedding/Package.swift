// swift-tools-version: 6.2
import PackageDescription

let store: Target.Dependency = .product(name: "KVStore", package: "kvstore")

let package = Package(
    name: "Embedding",
    dependencies: [
        // In your own package: .package(url: "https://.../kvstore", from: "0.3.0")
        .package(name: "kvstore", path: "../.."),
        .package(url: "https://github.com/hummingbird-project/hummingbird", from: "2.28.1"),
    ],
    targets: [
        .executableTarget(name: "hello", dependencies: [store]),
        .executableTarget(
            name: "sessions", dependencies: [store, .product(name: "Hummingbird", package: "hummingbird")]),
    ]
)
