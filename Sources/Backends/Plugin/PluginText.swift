import CPlugin
import KVProtocols

/// Reads strings from a plugin without reading past their buffers. Such a string may lack a terminating NUL, and has no
/// known encoding.
enum PluginText {
    /// The string at `pointer`, if it has a terminating NUL after at most `maximumLength` bytes.
    static func boundedString(_ pointer: UnsafePointer<CChar>?, _ maximumLength: Int) -> String? {
        guard let pointer else { return nil }
        var count = 0
        while count <= maximumLength, pointer[count] != 0 { count += 1 }
        guard count <= maximumLength else { return nil }
        return printable(UnsafeRawBufferPointer(start: pointer, count: count))
    }

    /// The string in a fixed-size field, up to a NUL or the end of the field.
    static func fixedSizeString<Field>(_ field: Field) -> String {
        withUnsafeBytes(of: field) { printable($0) }
    }

    /// Whether `text` consists of one or more bytes of `a-z0-9_`.
    static func isIdentifier(_ text: String) -> Bool {
        !text.isEmpty
            && text.utf8.allSatisfy { byte in
                UInt8(ascii: "a")...UInt8(ascii: "z") ~= byte || UInt8(ascii: "0")...UInt8(ascii: "9") ~= byte
                    || byte == UInt8(ascii: "_")
            }
    }

    /// Replaces control characters with spaces, because the text is written to logs that have one line per entry.
    private static func printable(_ bytes: UnsafeRawBufferPointer) -> String {
        String(decoding: bytes.prefix { $0 != 0 }.map { $0 < 0x20 || $0 == 0x7F ? 0x20 : $0 }, as: UTF8.self)
    }
}

extension StorageError {
    /// Converts a plugin's error. A code that the interface does not define is treated as `.io`.
    init(pluginCode code: Int32, _ error: kv_error, action: String, type: String, path: String) {
        let knownCode: Code? =
            switch Int(code) {
            case Int(KV_FULL): .full
            case Int(KV_READ_ONLY): .readOnly
            case Int(KV_POISONED): .poisoned
            case Int(KV_DAMAGED): .damaged
            case Int(KV_IN_USE): .inUse
            case Int(KV_FOREIGN): .foreign
            case Int(KV_INVALID): .invalid
            case Int(KV_UNSUPPORTED): .unsupported
            case Int(KV_IO), Int(KV_UNAVAILABLE): .io
            default: nil
            }
        let text = PluginText.fixedSizeString(error.message)
        let cause = PluginText.fixedSizeString(error.cause)
        self.init(
            knownCode ?? .io, "the plugin \(type): \(action): \(text.isEmpty ? "no reason given" : text)",
            cause: knownCode == nil ? "unknown code \(code)\(cause.isEmpty ? "" : ", \(cause)")" : cause, path: path)
        isTemporary = code == Int32(KV_UNAVAILABLE)
    }
}
