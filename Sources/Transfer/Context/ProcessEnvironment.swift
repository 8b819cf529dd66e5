import Glibc

package enum ProcessEnvironment {
    /// Returns an environment variable, or `nil` if it is unset or empty.
    static func variable(_ name: String) -> String? {
        guard let value = getenv(name), value.pointee != 0 else { return nil }
        return String(cString: value)
    }

    package static var temporaryDirectory: String { variable("TMPDIR") ?? "/tmp" }
}
