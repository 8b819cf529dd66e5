package import KVProtocols

/// Where a backend keeps its data. Backends do not declare the location, so it is determined by experiment.
package enum StoreLocation: Sendable {
    case directory
    /// Outside the backend's directory, such as on a database server.
    case outside

    private static let probeMetadataName: String = "location_test"

    /// Determines the location: copies the directory of a new store, writes to the original, and checks whether the
    /// write is visible through the copy. If it is, the data is outside the directory.
    /// - Returns: `nil` if the backend itself fails. The caller will detect that failure when it uses the backend.
    /// - Throws: if `options` select an external store whose data `destroy` does not delete, or if the store is not
    ///   empty. A non-empty store is left unchanged.
    package static func detect(
        _ factory: BackendFactory, options: [String: OptionValue], in parent: String
    ) throws(ConformanceFailure) -> StoreLocation? {
        do {
            let scratch = try ScratchDirectory(in: parent)
            return try runExperiment(in: scratch) { path throws(StorageError) in
                ConformanceWorker.waitForSpawningWorkers()
                return try factory.open(
                    BackendContext(path: path, partitions: ConformanceSuite.partitions, options: options))
            }
        } catch let rejection as UnusableStoreError {
            throw ConformanceFailure(rejection.message)
        } catch {
            return nil
        }
    }

    /// Checks that the backend keeps its data in its directory, where a benchmark can measure it.
    /// - Throws: the errors of `detect`, and an error if the data is outside the directory.
    package static func requireMeasurable(
        _ factory: BackendFactory, options: [String: OptionValue], in parent: String
    ) throws(ConformanceFailure) {
        guard try detect(factory, options: options, in: parent) == .outside else { return }
        throw ConformanceFailure(
            "the backend keeps its data outside its directory, so neither its disk space nor its durability can be "
                + "measured; run a cluster on it, and measure that with `kv bench`")
    }

    private struct UnusableStoreError: Error {
        let message: String
    }

    private static func runExperiment(
        in scratch: ScratchDirectory, open: (String) throws(StorageError) -> any StorageBackend
    ) throws -> StoreLocation {
        func withOpenStore<Value>(_ path: String, _ body: (any StorageBackend) throws -> Value) throws -> Value {
            let backend: any StorageBackend = try open(path)
            let result = Result { try body(backend) }
            try backend.close()
            return try result.get()
        }
        let (original, copy) = (
            try scratch.makeEmptySubdirectory("original"), try scratch.makeEmptySubdirectory("copy")
        )
        try withOpenStore(original) { backend in
            let ownership = StoreOwnership(of: backend, partitions: ConformanceSuite.partitions)
            guard try ownership.inspect().isEmpty else {
                throw UnusableStoreError(message: StoreOwnership.notEmptyError.message)
            }
        }
        try FileTree.copy(original, to: copy)
        try withOpenStore(original) { try $0.apply([.metadata(.node, probeMetadataName, [1])]) }
        guard try withOpenStore(copy, { try $0.metadata(.node, probeMetadataName) }) != nil else { return .directory }
        try withOpenStore(original) { try $0.destroy() }
        try withOpenStore(scratch.makeEmptySubdirectory("next")) { backend in
            guard try backend.metadata(.node, probeMetadataName) != nil else { return try backend.destroy() }
            try backend.apply([.metadata(.node, probeMetadataName, nil)])
            throw UnusableStoreError(
                message: "every directory opens the same store, and destroying it leaves its data, so the suite cannot "
                    + "empty it between cases; implement deleteExternalData in a ByteStore, or delete the data in "
                    + "destroy. If the data is meant to be in the directory, do not keep it in a global variable")
        }
        return .outside
    }
}
