import Glibc
public import KVProtocols

/// An open store in a temporary directory, with helpers for test cases. Only the thread that runs the case may use this
/// object; other threads use `backend`.
public final class ConformanceStore {
    /// The backend under test. `reopen` replaces it.
    public private(set) var backend: any StorageBackend
    /// The backend's data directory.
    public let directory: String
    /// The seed for the case's random choices.
    public let seed: UInt64

    /// Statistics of the work that the case has done so far.
    public var figures = ConformanceFigures()

    let suite: ConformanceSuite
    private var sequence: UInt64 = 0

    init(_ suite: ConformanceSuite) throws {
        self.suite = suite
        seed = suite.seed
        var template = Array("\(suite.temporaryFolder)/kv-conformance-XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            throw ConformanceFailure("cannot create a directory in \(suite.temporaryFolder): errno \(errno)")
        }
        directory = String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
        backend = try suite.factory.open(ConformanceStore.context(suite, directory))
        do {
            try requireEmpty()
        } catch {
            // Do not call `destroy`: a store that is not empty may hold a user's data outside the directory.
            discard(removingOnlyDirectory: true)
            throw error
        }
    }

    private func requireEmpty() throws {
        let ownership = StoreOwnership(of: backend, partitions: ConformanceSuite.partitions)
        let isEmpty: Bool = try withLikelyCause(.mishandledAbsentKey) { try ownership.inspect().isEmpty }
        guard isEmpty else { throw ConformanceFailure(StoreOwnership.notEmptyError.message) }
    }

    private static func context(_ suite: ConformanceSuite, _ directory: String) -> BackendContext {
        BackendContext(path: directory, partitions: ConformanceSuite.partitions, options: suite.options)
    }

    /// Closes and reopens the backend.
    public func reopen() throws {
        try backend.close()
        try open()
    }

    /// Reopens the backend after it was closed or destroyed.
    public func open() throws {
        ConformanceWorker.waitForSpawningWorkers()
        backend = try suite.factory.open(ConformanceStore.context(suite, directory))
    }

    /// Closes the backend, corrupts the record of a key that has a value, and reopens the backend.
    public func damage(_ key: Key) throws {
        guard let value = try read(key)?.value else { throw ConformanceFailure("only a live key can be corrupted") }
        try backend.close()
        try suite.damage(directory, key, value)
        figures.damages += 1
        try open()
    }

    /// Runs a check of intact data that is stored next to corrupt bytes. Ignores a `.damaged` error if the backend has
    /// block checksums, because the data may share a checksum with the corrupt bytes.
    func toleratingBlockCorruption(_ check: () throws -> Void) throws {
        do {
            try check()
        } catch let error as StorageError where error.code == .damaged && backend.capabilities.blockChecksums {
            return
        }
    }

    /// Deletes the store and its directory.
    /// - Parameter removingOnlyDirectory: whether to remove only the directory, which leaves any data outside it
    ///   intact. If `false`, `destroy` is called first.
    func discard(removingOnlyDirectory: Bool = false) {
        if !removingOnlyDirectory, (try? backend.destroy()) == nil {
            // `destroy` failed because the case has closed or poisoned the store.
            try? backend.close()
            suite.deleteStore(in: directory)
        }
        do { try backend.close() } catch { /* The case already has its result; the directory is removed anyway. */  }
        FileTree.remove(directory)
    }

    /// Runs `steps`, and adds `mistake` as the likely cause to any failure.
    func withLikelyCause<Value>(_ mistake: Mistake, _ steps: () throws -> Value) throws -> Value {
        do {
            return try steps()
        } catch let skip as ConformanceSkip {
            throw skip
        } catch let error as StorageError where error.code == .damaged {
            // Replace the error's message, which tells operators to repair the data from another replica.
            throw ConformanceFailure(mistake.explaining("the backend returned other bytes than were written"))
        } catch {
            throw ConformanceFailure(mistake.explaining("\(error)"))
        }
    }

    // MARK: Helpers

    /// Creates a record for `key` with a higher version than all earlier records.
    public func record(_ key: Key, _ value: [UInt8]?, expiresAt: UInt64 = 0) -> Record {
        sequence += 1
        let version = Version(ballot: Ballot(counter: 7, node: NodeID(3)), sequence: sequence)
        return Record(key: key, version: version, value: value, expiresAt: expiresAt)
    }

    /// Stores a value, or a tombstone for `nil`, in the partition that the key hashes to.
    @discardableResult
    public func put(_ key: Key, _ value: [UInt8]?, expiresAt: UInt64 = 0) throws -> Record {
        let record = record(key, value, expiresAt: expiresAt)
        try backend.apply([.put(key.partition, key, record)])
        return record
    }

    /// Reads a record from the partition that the key hashes to.
    public func read(_ key: Key) throws -> Record? { try backend.read(key.partition, key) }

    /// Returns all entries that match the request, reading page after page.
    public func scan(_ request: ScanRequest) throws -> [ScanPage.Entry] {
        var request = request
        var entries: [ScanPage.Entry] = []
        while true {
            let page = try backend.scan(request)
            try expect(
                page.entries.count <= request.limit,
                "a page with limit \(request.limit) has \(page.entries.count) entries")
            entries += page.entries
            if page.isLast { return entries }
            // Without this check, a backend that starts every page at the first key would cause an infinite loop.
            if let after = request.after, let first = page.entries.first {
                try expect(after < first.key, "a page after \(after) starts with \(first.key)")
            }
            guard let last = page.entries.last else {
                throw ConformanceFailure("an empty page is not marked as the last, so the scan cannot continue")
            }
            request.after = last.key
        }
    }

    /// Returns all keys of a scan, reading page after page. `limit` is the maximum number of keys per page, not in
    /// total. `values` is whether the scan also reads the values.
    public func keys(
        _ partition: PartitionID, after: Key? = nil, prefix: String = "", limit: Int = 1000, values: Bool = true
    ) throws -> [Key] {
        let request = ScanRequest(
            partition: partition, after: after, prefix: Array(prefix.utf8), limit: limit, values: values)
        return try scan(request).map(\.key)
    }

    /// Fails the case unless `condition` holds.
    public func expect(_ condition: Bool, _ message: @autoclosure () -> String) throws {
        if !condition { throw ConformanceFailure(message()) }
    }

    /// Fails the case unless the values are equal. The message shows both.
    public func expectEqual<Value: Equatable>(_ found: Value, _ expected: Value, _ what: String) throws {
        guard found != expected else { return }
        throw ConformanceFailure(
            "\(what): expected \(truncatedDescription(expected)), found \(truncatedDescription(found))")
    }

    /// Fails the case unless `statistics` reports approximately the expected number of records. The tolerance is half
    /// of that number plus 100, because the count may be an estimate.
    public func expectCount(_ expected: UInt64, _ what: String) throws {
        let found = try backend.statistics().keys
        let tolerance = expected / 2 + 100
        try expect(
            found + tolerance >= expected && found <= expected + tolerance,
            "\(what): statistics report \(found) records, expected \(expected)")
    }

    /// Fails the case unless `body` throws a storage error with this code and a message.
    public func expect(_ code: StorageError.Code, _ what: String, _ body: () throws -> Void) throws {
        do {
            try body()
        } catch let error as StorageError {
            try expect(error.code == code, "\(what): expected the error \(code.rawValue), found \(error)")
            return try expect(!error.message.isEmpty, "\(what): the error \(code.rawValue) has no message")
        }
        throw ConformanceFailure("\(what): expected the error \(code.rawValue), found none")
    }

    private func truncatedDescription(_ value: some Any) -> String {
        let text = "\(value)"
        return text.count <= 300 ? text : text.prefix(300) + "…"
    }
}

extension Key {
    /// The partition that this key hashes to, given the number of partitions in the suite's stores.
    var partition: PartitionID { partition(of: ConformanceSuite.partitions) }
}

/// Inspects and removes the files that backends create.
enum FileTree {
    /// The sorted names in a directory, without `.` and `..`; empty if the directory cannot be read.
    static func names(_ directory: String) -> [String] {
        guard let stream = opendir(directory) else { return [] }
        defer { closedir(stream) }
        var names: [String] = []
        while let entry = readdir(stream) {
            let name = withUnsafeBytes(of: &entry.pointee.d_name) {
                String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self)
            }
            if name != "." && name != ".." { names.append(name) }
        }
        return names.sorted()
    }

    /// Removes a directory recursively. Does not follow symbolic links.
    static func remove(_ directory: String) {
        for name in names(directory) where unlink("\(directory)/\(name)") != 0 { remove("\(directory)/\(name)") }
        rmdir(directory)
    }

    /// The contents of a file; empty if it cannot be read.
    static func content(_ path: String) -> [UInt8] {
        guard let file = fopen(path, "r") else { return [] }
        defer { fclose(file) }
        var status = stat()
        guard fstat(fileno(file), &status) == 0, status.st_size > 0 else { return [] }
        return [UInt8](unsafeUninitializedCapacity: Int(status.st_size)) { buffer, count in
            count = fread(buffer.baseAddress, 1, buffer.count, file)
        }
    }

    /// The paths of all regular files below a directory, recursively, with each directory's entries sorted by name.
    static func files(below directory: String) -> [String] {
        var result: [String] = []
        for name in names(directory) {
            let path = "\(directory)/\(name)"
            var status = stat()
            guard lstat(path, &status) == 0 else { continue }
            if status.st_mode & S_IFMT == S_IFDIR { result += files(below: path) }
            if status.st_mode & S_IFMT == S_IFREG { result.append(path) }
        }
        return result
    }

    static func createEmptyFile(_ path: String) {
        let file = fopen(path, "w")
        if let file { fclose(file) }
    }
}
