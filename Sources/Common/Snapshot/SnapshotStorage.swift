/// Temporary space for bytes that are needed again later.
package protocol SnapshotStorage: AnyObject {
    /// Stores the bytes, and returns their offsets.
    func append(_ bytes: [UInt8]) throws -> Range<Int>
    func read(_ range: Range<Int>) throws -> [UInt8]
}

package final class MemoryStorage: SnapshotStorage {
    private var stored: [UInt8] = []

    package init() {}

    package func append(_ bytes: [UInt8]) -> Range<Int> {
        stored += bytes
        return stored.count - bytes.count..<stored.count
    }

    package func read(_ range: Range<Int>) -> [UInt8] { Array(stored[range]) }
}
