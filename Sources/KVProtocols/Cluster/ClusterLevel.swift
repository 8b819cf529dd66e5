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
    /// The oldest level that this binary speaks to other processes. A running node uses at least this level's formats,
    /// even while its map has a lower level.
    public static let oldestRunning = 11
    public static let oldest = 5
    /// The first level at which partitions' memberships carry their quorum sizes.
    public static let quorums = 6
    /// The first level at which large messages between nodes are split into pieces.
    public static let pieces = 6
    /// The first level at which a node that has no link to a leader can send operations through a peer.
    public static let detours = 6
    /// The first level at which a value's JSON representation over HTTP has a different `ETag` than its raw bytes.
    /// Older nodes would not recognize that tag in `If-Match`.
    public static let formTags = 6
    /// The first level with transactions, and therefore with transaction records (`Register`).
    public static let transactions = 7
    /// The first level at which audit records are stored as cluster events. From this level on, a controller tolerates
    /// stored events of an unknown kind, which it may find after a rollback to an older release.
    package static let auditEvents = 7
    /// The first level at which a leader has a second replica confirm the record versions that an operation depends on,
    /// and at which backends hold a manifest of all partitions.
    public static let verification = 8
    /// The first level at which nodes remember each other's journal positions, to detect a data directory that was
    /// rolled back to an older copy.
    package static let rollbackDetection = 8
    /// The first level at which idle peer connections carry fewer pings.
    package static let fewerIdlePings = 8
    /// The first level at which the map can have a system partition, which stores the embedded controller's state.
    package static let embeddedController = 8
    /// The first level at which an increment can set the expiry of the key that it creates.
    public static let expiringIncrements = 8
    /// The first level at which transactions carry a limit on how much they read, and replicas with a full disk accept
    /// transactions that only delete.
    public static let transactionLimits = 8
    /// The first level at which nodes deliver requests to an application (such as a Redis database) that runs on a
    /// partition's leader.
    package static let applications = 8
    /// The first cluster level with point-in-time scans and version floors. A version floor is a lower bound that a
    /// restore sets for the future versions of a partition.
    public static let backups = 8
    /// The first cluster level at which nodes exchange watch checkpoints and change logs.
    package static let watchContinuity = 8
    /// The first level at which nodes join by invitation, and tokens are cluster-wide.
    package static let enrollment = 8
    /// The first level at which `sqlite` keeps its records in a rowid table.
    package static let sqliteRowids = 9
    /// The level that a node's binary must support to compact its backend at an operator's request. The cluster's own
    /// level does not matter.
    package static let compaction = 9
    /// The first level at which every controller supports `isolate_zones`.
    package static let zoneIsolation = 9
    /// The first level at which the map can invalidate the certificates that were issued for a node name before a given
    /// date (`NodeInfo.certifiedSince`).
    package static let certificateDates = 9
    /// The first level at which replicas take a transaction's writes from their copy of the transaction record, so that
    /// the leader sends only a short `apply` message.
    package static let applyMessages = 9
    /// The first level at which all nodes understand a cursor with a `PrefixPass`.
    package static let prefixPasses = 9
    /// The first cluster level at which followers with a full disk store a `ReclaimNote`.
    package static let reclaimNotes = 9
    /// The first level at which every node applies `ValueLimits.redis`, and can therefore restore Redis values that
    /// exceed `ValueLimits.ordinary`.
    package static let largeRedisValues = 9
    /// The first cluster level at which every leader preserves the `EventClasses` in the root record, and supports
    /// `SettingCommands`.
    package static let keyspaceNotifications = 9
    /// The first cluster level at which a stream may have counters and consumer groups.
    package static let consumerGroups = 9
    /// The first level at which a leader supports `CensusStep`.
    package static let keyCensus = 9
    /// The first level at which a resent batch marks the requests that were in flight when a leader failed, so that the
    /// next leader limits their memory.
    package static let memoryLimitedResends = 9
    /// The first level at which Redis listeners understand `Response.flushed`, which reports that a script has run
    /// FLUSHALL or FLUSHDB.
    package static let scriptFlushes = 9
    /// The first level at which executors understand write sets and progress probes.
    package static let largeCommits = 9
    /// The first level at which watchers do not see the renewals of sessions.
    package static let silentRenewals = 10
    /// The first level at which a put can keep the expiry of the value that it replaces.
    package static let keepTTL = 10
    /// The first level at which a node accepts large pings from a peer that has not completed its handshake. Large
    /// pings detect a network path with a wrong MTU.
    package static let largePings = 10
    /// The first level at which leaders apply a `ListTrimming`, and nodes understand the cursor of a count that
    /// proceeds partition by partition.
    package static let trimmedListings = 11
    /// The first level at which the announcement of a journal position does not end a peer connection's idle state.
    package static let quietMarks = 11
    /// The first level at which frames between nodes have checksums, unless TLS protects them.
    package static let frameChecksums = 11
    /// The highest level that this binary supports.
    public static let newest = 11
}
