extension Key {
    /// Starts the keys of `kv status --probe`. The random part keeps it apart from the keys of applications.
    package static let probePrefix: [UInt8] = Array(".kv-probe-5d1c7be04a96f382/".utf8)

    /// Whether listings, counts, watches and backups leave the key out.
    package var isProbe: Bool { bytes.first == UInt8(ascii: ".") && hasPrefix(Self.probePrefix) }
}
