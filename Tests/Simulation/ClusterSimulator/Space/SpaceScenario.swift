import KVProtocols
import KVReplication

@testable import KVSimulator
@testable import KVStorage

/// The volumes and limits of a run in which disks have a size. They are 1/128 of real ones, but keys and headers keep
/// their size, so the reserves are tighter than on a server.
struct SpaceScenario {
    static let scale = 128
    static let unit = Reserves.defaultUnitBytes / scale
    static let freeHeaderBytes = SegmentHeader.length - SegmentHeader.length / scale

    let capacities: [String: Int]
    /// The longest value that the nodes accept, and the longest that is written.
    let valueLimit: Int
    let valueBytes: Int
    let transactionValues: Int
    let diskReserve: Int
    /// Whether the backend's file never shrinks, as with `lmdb` and `sqlite`.
    let keepsPages: Bool

    init(names: [String], hasRedis: Bool, random: inout KVSimulator.Random) {
        let isForRedis = hasRedis || random.chance(0.5)
        // The sizes start at the smallest supported volume.
        let sizes = (isForRedis ? [256, 320, 384] : [96, 128, 256]).map { ($0 << 20) / Self.scale }
        let common = random.chance(0.6) ? random.pick(sizes) : nil
        capacities = Dictionary(uniqueKeysWithValues: names.map { ($0, common ?? random.pick(sizes)) })
        valueLimit = (isForRedis ? ValueLimits.defaults.redis : ValueLimits.defaults.ordinary) / Self.scale
        valueBytes = hasRedis && random.chance(0.7) ? ValueLimits.defaults.ordinary / Self.scale : valueLimit
        transactionValues = isForRedis ? 2 : 3
        diskReserve = random.pick([0, 1, 1]) * sizes[0] / 8
        keepsPages = random.chance(0.5)
    }

    /// Whether the writes in flight can take the whole reserve, which docs/reference/storage.md lists as an exception.
    var hasLargeValues: Bool { valueBytes > 4 * Self.unit }

    func adjust(_ settings: inout NodeStorage.Settings) {
        var reserves = Reserves(
            valueBytes: valueLimit * Self.scale,
            transactionBytes: MachineSettings().maximumTransactionBytes + transactionValues * valueLimit * Self.scale)
        reserves.journalBytes /= Self.scale
        reserves.maximumJournalBytes /= Self.scale
        (settings.reserves, settings.reserveBytes) = (reserves, diskReserve)
        (settings.segmentBytes, settings.overlayLimitBytes) = ((16 << 20) / Self.scale, (64 << 20) / Self.scale)
        settings.flushBytes /= Self.scale
    }
}
