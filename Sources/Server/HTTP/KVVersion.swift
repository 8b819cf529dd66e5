/// The version of this software and of its protocols.
public enum KVVersion {
    /// The version shown by `kv version`, `/version` and heartbeats.
    public static let current = "0.5.0"
    /// Raised when an older client or peer could misunderstand an answer.
    public static let httpProtocol = 1
}
