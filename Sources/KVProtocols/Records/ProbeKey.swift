extension Key {
    /// The prefix of the test keys that `kv status --probe` uses. The random part avoids collisions with application
    /// keys.
    package static let probePrefix: [UInt8] = Array(".kv-probe-5d1c7be04a96f382/".utf8)

    /// Whether this is a probe key, which listings, counts, watches and backups omit.
    package var isProbe: Bool { bytes.first == UInt8(ascii: ".") && hasPrefix(Self.probePrefix) }
}
