// swift-tools-version: 6.2
import PackageDescription

let package = Package(
    name: "LMDBStore",
    products: [.library(name: "kv_example", type: .dynamic, targets: ["LMDBStore"])],
    dependencies: [.package(name: "kvstore", path: "../..", traits: [])],
    targets: [
        .systemLibrary(name: "LibLMDB"),
        .target(
            name: "LMDBStore",
            dependencies: [
                "LibLMDB", .product(name: "KVByteStore", package: "kvstore"),
                .product(name: "KVBackendExport", package: "kvstore"),
            ]),
        .testTarget(
            name: "LMDBStoreTests", dependencies: ["LMDBStore", .product(name: "KVConformance", package: "kvstore")]),
    ]
)
