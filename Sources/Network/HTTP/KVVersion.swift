/// The version of this software and of its protocols.
public enum KVVersion {
    /// The version shown by `kv version`, `/version` and heartbeats.
    public static let current = "0.7.0"
    /// Incremented when an older client or peer could misinterpret a response.
    public static let httpProtocol = 1
}
