import CPlugin
import KVProtocols

/// Opens a plugin's store. The configuration's values are converted to C strings for the duration of the call.
enum PluginOpener {
    /// - Returns: the store, and the values of its secret options.
    static func open(
        _ library: PluginLibrary, _ context: BackendContext
    ) throws(StorageError) -> (handle: OpaquePointer, secrets: [String]) {
        let options = context.options.filter { $0.key != PluginBackend.libraryOption }.sorted { $0.key < $1.key }
        var strings = CStringBuffer()
        let pathOffset = try strings.append(context.path, "the path of the data directory")
        var offsets: [(name: Int, value: Int)] = []
        var declarations: [OptionDeclaration] = []
        if let optionsFunction = library.optionsFunction, !options.isEmpty {
            declarations = try PluginOptions.read(optionsFunction) ?? []
        }
        for (name, configuredValue) in options {
            let value: OptionValue =
                declarations.first { $0.name == name }?.convertingUnit(of: configuredValue) ?? configuredValue
            offsets.append(
                (try strings.append(name, "an option's name"), try strings.append(value.text, "option \(name)")))
        }
        guard let partitions = UInt32(exactly: context.partitions), 1...Slot.count ~= context.partitions else {
            throw StorageError(
                .invalid, "the number of partitions must be 1 to \(Slot.count), not \(context.partitions)")
        }
        let secrets: [String] = declarations.secrets(in: context.options)
        var error = kv_error()
        var handle: OpaquePointer?
        let code = strings.bytes.withUnsafeBufferPointer { bytes -> Int32 in
            // The buffer is never empty, because it holds at least the path's terminating NUL.
            func pointer(_ offset: Int) -> UnsafePointer<CChar>? { bytes.baseAddress.map { $0 + offset } }
            let list = offsets.map { kv_option(name: pointer($0.name), value: pointer($0.value)) }
            return list.withUnsafeBufferPointer { list in
                var request = kv_open(
                    path: pointer(pathOffset), partitions: partitions, option_count: UInt32(list.count),
                    options: list.baseAddress)
                return library.functions.open(&request, &handle, &error)
            }
        }
        guard code == Int32(KV_OK) else {
            throw StorageError(
                pluginCode: code, error, action: "cannot open the store", type: library.type, path: context.path
            ).redacting(secrets)
        }
        guard let handle else {
            throw StorageError(
                .io,
                """
                the plugin \(library.type) reported a successful open but returned no store; report this to its \
                author
                """, path: context.path)
        }
        return (handle, secrets)
    }

    /// A buffer of consecutive NUL-terminated strings.
    private struct CStringBuffer {
        private(set) var bytes: [CChar] = []

        /// Appends `text`. The `description` names it in the error that is thrown if it contains a NUL.
        /// - Returns: the offset of the string in the buffer.
        mutating func append(_ text: String, _ description: String) throws(StorageError) -> Int {
            guard !text.utf8.contains(0) else { throw StorageError(.invalid, "\(description) contains a NUL") }
            let offset = bytes.count
            bytes += text.utf8CString
            return offset
        }
    }
}
