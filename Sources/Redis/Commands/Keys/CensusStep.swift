import KVProtocols

/// The key statistics of one numbered database, as INFO reports them. All keys are counted, but the expiry statistics
/// are estimated from a sample.
package struct KeyStatistics: Hashable, Sendable {
    package var keys: Int = 0
    package var expiringKeys: Int = 0
    /// The sum of the expiring keys' TTLs, in milliseconds. It is a `Double`, because distant expiry times would
    /// overflow an integer.
    var totalTTL: Double = 0

    package init() {}

    package var averageTTL: Int { Int(min(totalTTL / Double(max(expiringKeys, 1)), 9e18)) }

    package mutating func add(_ other: KeyStatistics) {
        keys += other.keys
        expiringKeys += other.expiringKeys
        totalTTL += other.totalTTL
    }
}

/// One short step of the census: the scan that counts the keys of all numbered databases.
///
/// A listener requests a step by sending DBSIZE with a resume position that starts with NUL. No stored key contains
/// NUL, and no client can set such a position. The NUL is followed by the database number and the position in that
/// database.
package struct CensusStep {
    package static let startPosition: Bytes = [0, 0]
    private static let maximumSampleKeys: Int = 64
    private static let maximumSampleBytes: Int = 256 << 10

    /// The statistics of the keys that this step listed, indexed by database number.
    package private(set) var counts: [KeyStatistics] = Array(
        repeating: KeyStatistics(), count: CommandLimits.databaseCount)
    /// The step's cost, as a number of listed keys. A kilobyte of values counts as one key.
    package private(set) var cost: Int = 0
    /// The position of the next step; `nil` after the last database.
    package private(set) var nextPosition: Bytes?

    static func isRequested(_ context: CommandContext) -> Bool { context.resumePosition?.first == 0 }

    init(_ context: CommandContext) throws {
        // A new leader's replica may lack committed keys until a barrier operation has completed, which sets
        // `allowsBlindWrites`. Until then a scan would wait for the barrier, and would make all other commands wait
        // too.
        guard context.keyspace.allowsBlindWrites else { throw CommandError("the leader is not ready to count keys") }
        let position: Bytes = context.resumePosition ?? []
        var database: Int = Int(position.dropFirst().first ?? 0)
        var after: Bytes? = position.count > 2 ? Array(position[2...]) : nil
        while database < counts.count, cost < KeyWalk.pageSize {
            let readBytesBefore: Int = context.keyspace.records.readBytes
            let page = try context.keyspace.scan(database, after: after, limit: KeyWalk.pageSize)
            counts[database].add(try Self.count(page.keys, in: database, context))
            cost += page.resumeAfter == nil ? page.keys.count : KeyWalk.pageSize
            cost += (context.keyspace.records.readBytes - readBytesBefore) >> 10
            after = page.resumeAfter
            if after == nil { database += 1 }
        }
        nextPosition = database < counts.count ? [0, UInt8(database)] + (after ?? []) : nil
    }

    private static func count(_ keys: [Bytes], in database: Int, _ context: CommandContext) throws -> KeyStatistics {
        let (records, sampleSize): (RecordSet, Int) = (context.keyspace.records, min(keys.count, maximumSampleKeys))
        let sample: [Key] = try (0..<sampleSize).map {
            try context.keyspace.storedKey(keys[$0 * keys.count / sampleSize], in: database)
        }
        var (sampledCount, ttls): (Int, [Double]) = (0, [])
        let initialReadBytes: Int = records.readBytes
        // Values may be large, so the sample grows in stages: one key, every eighth key, and then all keys of `sample`.
        // The next stage is read only if the values read so far suggest that it fits the byte limit. Each stage is
        // spread evenly over the keys.
        for step in [maximumSampleKeys, 8, 1] {
            let stage: [Key] = stride(from: 0, to: sampleSize, by: step).map { sample[$0] }
            guard (records.readBytes - initialReadBytes) * stage.count <= maximumSampleBytes * sampledCount else {
                break
            }
            try records.prefetch(stage, upTo: maximumSampleBytes)
            (sampledCount, ttls) = (0, [])
            for key in stage where sampledCount == 0 || records.readBytes - initialReadBytes <= 4 * maximumSampleBytes {
                let expiresAt: UInt64 = try records.get(key)?.expiresAt ?? 0
                sampledCount += 1
                if expiresAt > context.now { ttls.append(Double(expiresAt - context.now)) }
            }
        }
        var count: KeyStatistics = KeyStatistics()
        count.keys = keys.count
        count.expiringKeys = keys.count * ttls.count / max(sampledCount, 1)
        count.totalTTL = ttls.reduce(0, +) * Double(count.expiringKeys) / Double(max(ttls.count, 1))
        return count
    }

    /// The encoded step. It starts with NUL, which distinguishes it from an error reply.
    var encoded: Bytes {
        var bytes: Bytes = [0]
        bytes.appendCount(cost)
        bytes.appendLengthPrefixed(nextPosition ?? [])
        for count in counts {
            for number in [count.keys, count.expiringKeys, count.averageTTL] { bytes.appendVarint(UInt64(number)) }
        }
        return bytes
    }

    package init(decoding bytes: Bytes) throws {
        var reader: ByteReader = ByteReader(bytes)
        guard try reader.byte() == 0 else { throw MalformedBytes() }
        cost = Int(min(try reader.varint(), 1 << 20))
        let position: Bytes = try reader.lengthPrefixed()
        nextPosition = position.isEmpty ? nil : position
        for index in counts.indices {
            counts[index].keys = Int(min(try reader.varint(), 1 << 20))
            counts[index].expiringKeys = Int(min(try reader.varint(), 1 << 20))
            counts[index].totalTTL = Double(try reader.varint()) * Double(counts[index].expiringKeys)
        }
    }
}
