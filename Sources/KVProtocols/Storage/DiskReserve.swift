/// The free space below which a node rejects writes other than deletes: `limits.disk_reserve_bytes`.
package enum DiskReserve {
    /// The default. A node lowers it to an eighth of a small volume.
    package static let standardBytes = 128 << 20
}
