public import KVProtocols

/// An ordered store of bytes: the simplest way to write a backend. `factory` turns it into a `StorageBackend`, and adds
/// records, checksums, partitions, metadata, statistics and poisoning (rejecting all calls after a write with an
/// unknown outcome). docs/writing-a-backend.md has an example.
///
/// **Bytes.** Keys have 1 to 483 bytes, and values 1 to 1,048,640. Keys are ordered as by `memcmp`, and a key sorts
/// before any longer key that starts with it. All bytes are borrowed, whether they are passed to the store or to a
/// callback: they are valid only during the call that receives them.
///
/// **Threads.** Calls block. One `write` runs at a time. `read` and `scan` run on any threads, also during a `write`,
/// and must not wait for that write's sync. They see each key as it was before or after that write. Nothing runs during
/// or after `close`.
///
/// **Errors.** Any error can be thrown. If `write` throws `StorageError.unavailable`, or a `StorageError` with the code
/// `.full` or `.readOnly`, the write is retried. The codes `.invalid` and `.unsupported` must mean that nothing was
/// written. After any other error, the write's outcome is treated as unknown, and the store is not used again until it
/// is reopened. A failed `read` or `scan` fails only that call. Throw `.damaged` for corruption, and `.poisoned` if the
/// store has become unusable.
public protocol ByteStore: Sendable {
    typealias Bytes = UnsafeRawBufferPointer

    /// The backend's type name: 1 to 32 bytes of `a-z0-9_`. Data directories record this name, so it must never change.
    static var name: String { get }
    /// A one-line description for `kv backend list`. Default: the name.
    static var summary: String { get }
    /// The options that a configuration may set. Default: none.
    static var options: [OptionDeclaration] { get }

    /// Opens the store, or creates it if the directory is empty.
    ///
    /// The directory exists, and only this store uses it. The directory may be moved or deleted while the store is
    /// closed. The caller syncs the existing files before this call, and the new directory entries after the call. A
    /// crash during creation needs no handling, because the directory has a temporary name until creation has finished.
    /// - Parameters:
    ///   - directory: an existing directory for the store's files.
    ///   - options: a valid value for every declared option, with the defaults filled in.
    init(directory: String, options: [String: OptionValue]) throws

    /// Calls `found` once with the key's value, or not at all if the key is absent.
    func read(_ key: Bytes, found: (Bytes) -> Void) throws

    /// Calls `visit` for each key that is greater than or equal to `start`, in ascending order, until `visit` returns
    /// `false`. `start` is never empty, `visit` does not call the store, and the keys need not come from one snapshot.
    func scan(from start: Bytes, visit: (_ key: Bytes, _ value: Bytes) -> Bool) throws

    /// Applies all changes or none, and returns only when they would survive a power failure.
    /// - Parameter batch: the changes in ascending key order, with each key once. A `nil` value deletes the key, which
    ///   may be absent. A batch has up to about 160,000 changes, unless it drops a partition: then it deletes all of
    ///   that partition's keys.
    func write(_ batch: [(key: Bytes, value: Bytes?)]) throws

    /// The number of bytes in the store's files that are free for later writes, or an estimate. A node on a full disk
    /// counts these bytes as free space. Called about once a second, under the same threading rules as `read`. Default:
    /// 0.
    func reusableBytes() throws -> Int

    /// The size in bytes of the data that the store keeps outside its directory, or an estimate. Called about once a
    /// second, under the same threading rules as `read`. Default: 0.
    func externalBytes() throws -> Int

    /// Durably deletes all data that the store keeps outside its directory. The only later call is `close`, and then
    /// the directory is deleted. Called for the old store after a conversion to another backend, and by
    /// `kv backend verify`. Default: does nothing.
    func deleteExternalData() throws

    /// Releases the store's resources. The data stays.
    func close() throws
}

extension ByteStore {
    public static var summary: String { name }
    public static var options: [OptionDeclaration] { [] }
    public func reusableBytes() throws -> Int { 0 }
    public func externalBytes() throws -> Int { 0 }
    public func deleteExternalData() throws {}

    /// The backend's factory, for `Server` and `ConformanceSuite`. The store is kept in a subdirectory called `name`.
    public static var factory: BackendFactory {
        let definition = ByteStoreDefinition(Self.self)
        return BackendFactory(type: name, summary: summary, declaring: options) { context throws(StorageError) in
            RecordAdapter(
                try definition.open(context), ByteStoreDefinition.capabilities, context,
                violationPrefix: "the backend \(definition.type.name) violates the contract of ByteStore")
        }.withFiles(.named([name]))
    }
}

/// Opens stores of one `ByteStore` type. Used by the type's `factory`, and by the C interface of a type that is
/// exported as a plugin.
package struct ByteStoreDefinition: Sendable {
    /// The capabilities of every `ByteStore`. They promise as little as possible, so that backend authors need not
    /// declare their own. `maximumValueLength` is about the 1 MiB that every backend must support; the node splits
    /// longer values. `blockChecksums` allows one corrupt record to make its neighbors unreadable.
    package static var capabilities: BackendCapabilities {
        var capabilities = BackendCapabilities(
            atomicBatches: true, durable: true, orderedScan: true,
            maximumValueLength: (1 << 20) + 64 - RecordHeader.length)
        capabilities.blockChecksums = true
        return capabilities
    }

    package let type: any ByteStore.Type

    package init(_ type: any ByteStore.Type) { self.type = type }

    /// Opens or creates the store in its subdirectory of `context.path`.
    /// - Throws: `.invalid` for a bad name or option, and the errors of the store and its directory.
    package func open(_ context: BackendContext) throws(StorageError) -> any RawStore {
        guard 1...32 ~= type.name.utf8.count, (try? MetadataScope.validate(name: type.name)) != nil else {
            throw StorageError(.invalid, "the name of a ByteStore must be 1 to 32 bytes of a-z0-9_")
        }
        var options: [String: OptionValue] = [:]
        for option in type.options { options[option.name] = try option.value(in: context.options) }
        let directory = StoreDirectory(in: context.path, name: type.name, secrets: type.options.secrets(in: options))
        let store = try directory.open { path in try type.init(directory: path, options: options) }
        return try OrderedStore(store, in: directory)
    }
}
