/// The version of everything that processes of a cluster send each other and write to disk: one number, in the cluster
/// map.
///
/// A program reads every level from `oldest` to `newest`, and sends and writes that of the map. So programs of two
/// releases work together, and the older one can be started again until the level is raised (`kv upgrade finish`).
public enum ClusterLevel {
    /// The level of maps, heartbeats and folders that name none.
    public static let oldest = 5
    /// The first level at which partitions' memberships carry their quorum sizes.
    public static let quorums = 6
    /// The first level at which large messages between nodes are sent in pieces.
    public static let pieces = 6
    /// The first level at which nodes forward operations for each other.
    public static let detours = 6
    /// From this level on the JSON form of a value has its own `ETag`, which older nodes would not recognise in
    /// `If-Match`.
    public static let formTags = 6
    /// The first level at which there are transactions, and with them registers of partitions.
    public static let transactions = 7
    /// The first level at which a second replica confirms versions, and backends hold a manifest of all partitions.
    public static let verification = 8
    /// The first level at which nodes remember each other's journal positions.
    package static let journalMarks = 8
    /// The first level at which connections without messages carry fewer pings.
    package static let quietLinks = 8
    /// The first level at which the map can have a system partition.
    package static let embeddedController = 8
    /// The first level at which an increment can set the expiry of the key that it creates.
    public static let expiringIncrements = 8
    /// The first level at which transactions carry a read limit, and full replicas accept those that only delete.
    public static let transactionLimits = 8
    /// The first level at which nodes carry requests to the application of a partition, such as a Redis database.
    package static let applications = 8
    /// The first level at which `sqlite` keeps its records in a rowid table.
    package static let sqliteRowids = 9
    /// Nodes that know this level compact on request, whatever the cluster's level.
    package static let compaction = 9
    /// The first level at which every controller knows `isolate_zones`.
    package static let zoneIsolation = 9
    /// The first level at which the map can exclude a name's earlier certificates.
    package static let certificateDates = 9
    /// The first level at which members store a transaction's writes from their transaction record.
    package static let applyMarkers = 9
    /// The first level at which watchers do not see the renewals of sessions.
    package static let silentRenewals = 10
    /// The first level at which a leader can keep the expiry of the value that a put replaces.
    package static let keptExpiry = 10
    /// The first level at which a node accepts pings before a peer's greeting.
    package static let largePings = 10
    /// The highest level that this program knows.
    public static let newest = 10
}
