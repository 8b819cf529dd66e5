/// The free space below which a node rejects writes other than deletes: `limits.disk_reserve_bytes`.
package enum DiskReserve {
    /// The default reserve. On a small volume, a node lowers it to an eighth of the volume's size.
    package static let defaultBytes = 128 << 20
}
