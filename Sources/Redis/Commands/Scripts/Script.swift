/// The text of a script, and the options in its first line, such as `#!lua flags=no-writes`.
package struct Script: Sendable {
    /// The SHA-1 of the whole text, as 40 lower-case hexadecimal digits.
    package let digest: Bytes
    /// The text without the shebang. The line break remains, so that line numbers are correct.
    package let body: ArraySlice<UInt8>
    let hasShebang: Bool
    private(set) var isReadOnly = false

    /// Flags about eviction, stale replicas and Redis Cluster, none of which exist here.
    private static let ignoredFlags: Set = ["allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"]

    /// Parses the shebang, if there is one.
    /// - Throws: `CommandError` if the shebang is invalid.
    init(_ text: Bytes, digest: Bytes) throws {
        self.digest = digest
        hasShebang = text.starts(with: "#!".utf8)
        guard hasShebang else {
            body = text[...]
            return
        }
        guard let end = text.firstIndex(of: UInt8(ascii: "\n")) else { throw CommandError("Invalid script shebang") }
        body = text[end...]
        let words = text[..<end].split { $0 == UInt8(ascii: " ") || $0 &- 9 < 5 }
        guard let engine = words.first, engine.elementsEqual("#!lua".utf8) else {
            throw CommandError("Unexpected engine in script shebang: \(Array(words.first ?? []).excerpt)")
        }
        for option in words.dropFirst() {
            guard option.starts(with: "flags=".utf8) else {
                throw CommandError("Unknown lua shebang option: \(Array(option).excerpt)")
            }
            for flag in option.dropFirst("flags=".utf8.count).split(separator: UInt8(ascii: ",")) {
                let name = Array(flag).excerpt
                guard name == "no-writes" || Self.ignoredFlags.contains(name) else {
                    throw CommandError("Unexpected flag in script shebang: \(name)")
                }
                if name == "no-writes" { isReadOnly = true }
            }
        }
    }
}
