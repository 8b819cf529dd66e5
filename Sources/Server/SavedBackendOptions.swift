import FoundationEssentials
import KVEssentials
import KVProtocols
import KVStorage
import KVSystem

/// The options with which backends were opened in a data directory. If the configuration switches to another backend,
/// the saved options are needed to read the data of the backend that was used before; a plugin cannot even be loaded
/// without them. They may contain secrets, so a backend's options are removed together with its data.
///
/// A backend is identified by its `type` and its `marker`, the identifier that it writes to the directory's
/// `FolderMarker`.
package struct SavedBackendOptions {
    private static let maximumBytes = 1 << 20

    private let path: String

    package init(dataDirectory: String) {
        path = "\(DataDirectory.canonicalPath(of: dataDirectory))/.kv/backend-options.json"
    }

    /// Returns a backend's saved options, which are empty if none were saved. An unreadable file is treated as missing:
    /// a backend that needs its options then fails to load, and the node resyncs from its peers instead.
    func options(type: String, marker: String) -> [String: OptionValue] {
        readAll()[Self.key(type, marker)]?.mapValues(\.value) ?? [:]
    }

    /// Saves a backend's options. They are durable on return. Writes nothing if they are unchanged.
    func save(_ options: [String: OptionValue], type: String, marker: String) throws {
        guard options != self.options(type: type, marker: marker) else { return }
        var all = readAll()
        all[Self.key(type, marker)] = options.mapValues(Value.init)
        try FileReplacement.write(Array(JSONEncoder().encode(all)), to: path)
    }

    /// Removes the options of all other backends. Durable on return.
    func keepOnly(type: String, marker: String) throws {
        let all: [String: [String: Value]] = readAll()
        let kept: [String: [String: Value]] = all.filter { $0.key == Self.key(type, marker) }
        guard kept.count < all.count else { return }
        try FileReplacement.write(Array(JSONEncoder().encode(kept)), to: path)
    }

    /// Removes the options of all backends. Use this for a directory that will not be opened again.
    package func removeAll() throws {
        if !readAll().isEmpty { try FileReplacement.write(Array("{}".utf8), to: path) }
    }

    /// The key of a backend's options in the file: its type, or its `FolderMarker` identifier if it is a plugin,
    /// because all plugins have the same type.
    private static func key(_ type: String, _ marker: String) -> String { type == "plugin" ? marker : type }

    private func readAll() -> [String: [String: Value]] {
        guard let data = try? Data(contentsOfFile: path, limit: Self.maximumBytes) else { return [:] }
        return (try? JSONDecoder().decode([String: [String: Value]].self, from: data)) ?? [:]
    }

    /// An `OptionValue` that encodes its type explicitly, because JSON would turn the number 1.0 into an integer.
    private enum Value: Codable {
        case string(String)
        case integer(Int64)
        case number(Double)
        case boolean(Bool)

        init(_ value: OptionValue) {
            switch value {
            case .string(let text): self = .string(text)
            case .integer(let number): self = .integer(number)
            case .number(let number): self = .number(number)
            case .boolean(let flag): self = .boolean(flag)
            }
        }

        var value: OptionValue {
            switch self {
            case .string(let text): .string(text)
            case .integer(let number): .integer(number)
            case .number(let number): .number(number)
            case .boolean(let flag): .boolean(flag)
            }
        }
    }
}
