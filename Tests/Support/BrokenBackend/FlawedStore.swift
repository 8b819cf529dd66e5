import Glibc
public import KVByteStore
public import KVProtocols
import Synchronization

/// A `ByteStore` that is correct, or has the one mistake that its options select. It keeps its entries in memory, and
/// replaces one file with all of them at each write.
public final class FlawedStore: ByteStore {
    public enum Flaw: String, CaseIterable, Sendable {
        case none
        case noSync, noDirectorySync, commitsEachKey, readsWaitForWrites, remembersFullDisk, truncatesOnOpen
        case excludesStart, ignoresStart, signedOrder, insertionOrder, ignoresVisit, limitsScans
        case keepsPointer, cutsAtZero, sharesBuffer, cutsValues, cutsKeys, ignoresCase
        case absentIsError, absentIsEmpty, absentIsNext
        case onlyInserts, deleteStoresEmpty, absentDeleteFails, limitsBatches, dropsLongBatches
        case keepsExternalData, splitsLongBatches
    }

    private typealias Entry = (key: [UInt8], value: [UInt8])

    public static let name = "mistaken"
    public static let options = [
        OptionDeclaration("flaw", .choice(Flaw.allCases.map(\.rawValue)), default: "none", summary: "the mistake"),
        OptionDeclaration("external", .string, default: "", summary: "a directory to use instead of the given one"),
    ]

    private let flaw: Flaw
    private let file: SnapshotFile
    private let isExternal: Bool
    private let entries: Mutex<[Entry]>
    private let buffer = Mutex<[UInt8]>([])
    private let lastError = Mutex<StorageError?>(nil)

    public init(directory: String, options: [String: OptionValue]) throws {
        flaw = options["flaw"]?.string.flatMap(Flaw.init) ?? .none
        let external = options["external"]?.string ?? ""
        isExternal = !external.isEmpty
        file = SnapshotFile(directory: isExternal ? external : directory, flaw: flaw)
        entries = Mutex(flaw == .truncatesOnOpen ? [] : try file.load())
    }

    private func stored(_ key: Bytes) -> [UInt8] {
        switch flaw {
        case .cutsKeys: Array(key.prefix(255))
        case .ignoresCase: key.map { 65...90 ~= $0 ? $0 + 32 : $0 }
        default: Array(key)
        }
    }

    private func precedes(_ left: [UInt8], _ right: [UInt8]) -> Bool {
        if flaw == .signedOrder { return left.lexicographicallyPrecedes(right) { $0 ^ 0x80 < $1 ^ 0x80 } }
        let order = memcmp(left, right, min(left.count, right.count))
        return order < 0 || order == 0 && left.count < right.count
    }

    /// Where the key is, or would be inserted.
    private func position(of key: [UInt8], in entries: [Entry]) -> Int {
        if flaw == .insertionOrder { return entries.firstIndex { $0.key == key } ?? entries.count }
        var (low, high) = (0, entries.count)
        while low < high {
            let middle = (low + high) / 2
            if precedes(entries[middle].key, key) { low = middle + 1 } else { high = middle }
        }
        return low
    }

    public func read(_ key: Bytes, found: (Bytes) -> Void) throws {
        let (all, key) = (entries.withLock { $0 }, stored(key))
        let next = all[position(of: key, in: all)...].first
        guard var value = next?.value, next?.key == key || flaw == .absentIsNext else {
            if flaw == .absentIsError { throw StorageError(.io, "NotFound") }
            if flaw == .absentIsEmpty { found(Bytes(start: nil, count: 0)) }
            return
        }
        if flaw == .sharesBuffer {
            buffer.withLock { $0 = value }
            usleep(100)
            value = buffer.withLock { $0 }
        }
        value.withUnsafeBytes(found)
    }

    public func scan(from start: Bytes, visit: (Bytes, Bytes) -> Bool) {
        let (all, start) = (entries.withLock { $0 }, stored(start))
        let rest: ArraySlice<Entry> =
            switch flaw {
            case .ignoresStart: all[...]
            case .insertionOrder: all.filter { !precedes($0.key, start) }[...]
            case .excludesStart: all[position(of: start, in: all)...].drop { $0.key == start }
            case .limitsScans: all[position(of: start, in: all)...].prefix(1_000)
            default: all[position(of: start, in: all)...]
            }
        for (key, value) in rest {
            let continues = key.withUnsafeBytes { key in value.withUnsafeBytes { visit(key, $0) } }
            guard continues || flaw == .ignoresVisit else { return }
        }
    }

    public func write(_ batch: [(key: Bytes, value: Bytes?)]) throws {
        if flaw == .remembersFullDisk, let error = lastError.withLock({ $0 }) { throw error }
        if flaw == .limitsBatches, batch.count > 16_383 { throw StorageError(.io, "too many SQL variables") }
        let batch = flaw == .dropsLongBatches ? Array(batch.prefix(100_000)) : batch
        let limit = flaw == .commitsEachKey ? 1 : flaw == .splitsLongBatches ? 159_999 : max(1, batch.count)
        for part in stride(from: 0, to: batch.count, by: limit).map({ batch[$0...].prefix(limit) }) {
            var next = entries.withLock { $0 }
            for (key, value) in part { try change(stored(key), value, in: &next) }
            do throws(StorageError) {
                if flaw == .readsWaitForWrites {
                    try entries.withLock { _ throws(StorageError) in try file.save(next) }
                } else {
                    try file.save(next)
                }
            } catch {
                lastError.withLock { $0 = error }
                throw error
            }
            entries.withLock { $0 = next }
        }
    }

    private func change(_ key: [UInt8], _ value: Bytes?, in entries: inout [Entry]) throws {
        let index = position(of: key, in: entries)
        if index < entries.count, entries[index].key == key {
            if flaw == .onlyInserts, value != nil { return }
            entries.remove(at: index)
        } else if value == nil, flaw == .absentDeleteFails {
            throw StorageError(.io, "NotFound")
        }
        guard let value else {
            if flaw == .deleteStoresEmpty { entries.insert((key, []), at: index) }
            return
        }
        let kept: [UInt8] =
            switch flaw {
            // Reading the freed memory itself would be undefined.
            case .keepsPointer: [UInt8](repeating: 0xDD, count: value.count)
            case .cutsAtZero: Array(value.prefix { $0 != 0 })
            case .cutsValues: Array(value.prefix(65_535))
            default: Array(value)
            }
        entries.insert((key, kept), at: index)
    }

    public func externalBytes() -> Int { isExternal ? entries.withLock { $0.reduce(0) { $0 + $1.value.count } } : 0 }

    public func deleteExternalData() throws {
        if isExternal, flaw != .keepsExternalData { try file.save([]) }
    }

    public func close() {}
}

/// Pairs of byte strings, each after its length, followed by a checksum.
private struct SnapshotFile {
    let directory: String
    let flaw: FlawedStore.Flaw

    func load() throws -> [(key: [UInt8], value: [UInt8])] {
        let file = open("\(directory)/entries", O_RDONLY | O_CLOEXEC)
        if file < 0, errno == ENOENT { return [] }
        try check(file >= 0)
        defer { Glibc.close(file) }
        var bytes = [UInt8](repeating: 0, count: lseek(file, 0, SEEK_END))
        try check(pread(file, &bytes, bytes.count, 0) == bytes.count)
        guard bytes.suffix(4).elementsEqual(Self.bytes(CRC32C.checksum(Array(bytes.dropLast(4))))) else {
            throw StorageError(.damaged, "the file of entries is corrupt")
        }
        var rest = bytes.dropLast(4)
        func take() -> [UInt8] {
            let count = rest.prefix(4).reversed().reduce(0) { $0 << 8 | Int($1) }
            defer { rest = rest.dropFirst(4 + count) }
            return Array(rest.dropFirst(4).prefix(count))
        }
        var entries: [(key: [UInt8], value: [UInt8])] = []
        while !rest.isEmpty { entries.append((take(), take())) }
        return entries
    }

    func save(_ entries: [(key: [UInt8], value: [UInt8])]) throws(StorageError) {
        var bytes: [UInt8] = []
        for (key, value) in entries {
            bytes += Self.bytes(UInt32(key.count)) + key + Self.bytes(UInt32(value.count)) + value
        }
        bytes += Self.bytes(CRC32C.checksum(bytes))
        let parent = open(directory, O_RDONLY | O_CLOEXEC)
        try check(parent >= 0)
        defer { Glibc.close(parent) }
        let file = openat(parent, "new", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
        try check(file >= 0)
        defer { Glibc.close(file) }
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.write(file, $0.baseAddress, $0.count) }
            try check(count >= 0)
            rest = rest.dropFirst(count)
        }
        try check(flaw == .noSync || fsync(file) == 0)
        try check(renameat(parent, "new", parent, "entries") == 0)
        guard [.noSync, .noDirectorySync].contains(flaw) || fsync(parent) == 0 else {
            throw StorageError(.poisoned, "a sync failed")
        }
    }

    private static func bytes(_ number: UInt32) -> [UInt8] { withUnsafeBytes(of: number.littleEndian) { Array($0) } }

    private func check(_ succeeded: Bool) throws(StorageError) {
        guard succeeded else { throw StorageError(errno == ENOSPC ? .full : .io, String(cString: strerror(errno))) }
    }
}
