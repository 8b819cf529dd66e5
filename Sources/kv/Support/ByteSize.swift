import ArgumentParser
import KVProtocols

/// A size on the command line, such as `100`, `4KiB` or `1.5MiB`.
struct ByteSize: ExpressibleByArgument {
    let bytes: Int

    init(bytes: Int) { self.bytes = bytes }

    /// Parses a size. Negative integers are accepted, so that the caller can report the valid range.
    init?(argument: String) {
        guard let bytes = Int(argument) ?? Quantity.bytes(argument) else { return nil }
        self.bytes = bytes
    }

    var defaultValueDescription: String { String(bytes) }

    /// Parses comma-separated sizes.
    static func parseList(_ text: String, option: String) throws -> [Int] {
        try text.split(separator: ",").map { item in
            guard let size = ByteSize(argument: String(item)) else {
                throw ValidationError("\(option) expects comma-separated sizes such as 100,4KiB, not \"\(item)\"")
            }
            return size.bytes
        }
    }
}
