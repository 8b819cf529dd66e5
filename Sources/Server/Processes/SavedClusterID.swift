import FoundationEssentials
import KVProtocols
import KVSystem
import Synchronization

/// A copy of the node's cluster ID that is readable while the backend is corrupt or being replaced.
final class SavedClusterID: Sendable {
    private let path: String
    private let noted = Mutex<UInt64?>(nil)

    init(dataDirectory: String) { path = "\(dataDirectory)/.kv/cluster-id" }

    /// `nil` if the file is missing, as in a directory of an older release, or corrupt.
    func read() -> UInt64? {
        let text = String(decoding: FileManager.default.contents(atPath: path) ?? Data(), as: UTF8.self)
        guard let id = UInt64(text.prefix(while: { $0 != " " })), text == Self.text(id) else { return nil }
        return id
    }

    /// Accesses the disk once per ID, so that a full or slow disk does not delay every heartbeat.
    func note(_ id: UInt64) throws(StorageError) {
        guard noted.locked({ $0 }) != id else { return }
        noted.locked { $0 = id }
        if read() != id { try FileReplacement.write(Array(Self.text(id).utf8), to: path) }
    }

    /// Without the checksum, a corrupt digit would prevent the node's rebuild.
    private static func text(_ id: UInt64) -> String { "\(id) \(CRC32C.checksum(Array(String(id).utf8)))\n" }
}
