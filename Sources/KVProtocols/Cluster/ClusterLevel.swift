/// The cluster level is the version of all wire and disk formats. It is a single number in the cluster map.
///
/// A release runs together with every release that supports the level in the map. Two releases can therefore run
/// together, and a rollback to the older release is possible until `kv upgrade finish` raises the level. Data below
/// `oldestRunning` is migrated at startup, by `KVMigration`.
public enum ClusterLevel {
    /// The oldest level of stored data, and the level of maps and data directories that do not specify one.
    public static let oldestStored = 5
    /// The first level at which backends hold a manifest of all partitions. Offline commands do not migrate a data
    /// directory, so they still write the formats of its level.
    package static let manifests = 8
    /// The first level at which `sqlite` keeps its records in a rowid table. A separate controller's directory always
    /// has the oldest level, and therefore keeps the earlier format.
    package static let sqliteRowids = 9
    /// The oldest level that this binary speaks to other processes. A running node uses at least this level's formats,
    /// even while its map has a lower level.
    public static let oldestRunning = 11
    /// The first level with cuts across partitions, verified listings and the cluster's time.
    package static let cuts = 12
    /// The highest level that this binary supports.
    public static let newest = 12
}
