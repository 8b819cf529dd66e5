import FoundationEssentials
import KVProtocols
import KVSystem
import Synchronization

/// A file in the data directory that holds a copy of the cluster's ID or name, or of the node's name. The copy is
/// readable while the backend is closed, corrupt or being replaced.
package final class SavedIdentifier<Value: LosslessStringConvertible & Equatable & Sendable>: Sendable {
    private let path: String
    private let lastAttemptedValue = Mutex<Value?>(nil)

    package init(clusterIDIn dataDirectory: String) where Value == UInt64 { path = "\(dataDirectory)/.kv/cluster-id" }
    package init(nodeNameIn dataDirectory: String) where Value == String { path = "\(dataDirectory)/.kv/node-name" }
    package init(clusterNameIn directory: String) where Value == String { path = "\(directory)/.kv/cluster-name" }

    /// Returns the saved value; `nil` if the file is corrupt, or missing as in a directory of an older release.
    package func read() -> Value? {
        let text = String(decoding: FileManager.default.contents(atPath: path) ?? Data(), as: UTF8.self)
        guard let value = Value(String(text.prefix { $0 != " " })), text == Self.fileContent(value) else { return nil }
        return value
    }

    /// Saves the value. Does nothing if the previous call had the same value, even if that call failed, so that a full
    /// or slow disk does not delay every heartbeat.
    func saveIfChanged(_ value: Value) throws(StorageError) {
        guard lastAttemptedValue.locked({ $0 }) != value else { return }
        lastAttemptedValue.locked { $0 = value }
        if read() != value { try FileReplacement.write(Array(Self.fileContent(value).utf8), to: path) }
    }

    /// The file's content: the value and its checksum. Without the checksum, a corrupt cluster ID would be read as
    /// another cluster's ID, which would prevent the node's rebuild.
    private static func fileContent(_ value: Value) -> String {
        "\(value) \(CRC32C.checksum(Array("\(value)".utf8)))\n"
    }
}
