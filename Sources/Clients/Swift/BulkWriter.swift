internal import KVJSON
package import KVProtocols

/// A put or a delete that applies only if its key is as it was last read.
package struct ConditionalWrite: Sendable {
    package let key: Key
    /// `nil` deletes the key.
    package let value: [UInt8]?
    /// In milliseconds since 1970; 0 if the value does not expire.
    package let expiresAt: UInt64
    /// `nil` if the key must be absent, which only a put can require.
    package let version: Version?

    package enum Result: Sendable {
        case applied
        case failed(StoreError)
        /// Sending had stopped, because the cluster could not process an earlier write.
        case notSent
    }

    package init(_ key: Key, _ value: [UInt8]?, expiresAt: UInt64 = 0, over version: Version?) {
        self.key = key
        self.value = value
        self.expiresAt = expiresAt
        self.version = version
    }
}

extension StoreClient {
    /// Sends independent writes of distinct keys, in any order, and returns the result of each. None is repeated after
    /// an unknown outcome.
    package func write(_ writes: [ConditionalWrite]) async -> [ConditionalWrite.Result] {
        await BulkWriter(store: self, writes: writes).run()
    }
}

/// Sends writes in batches whose keys share a leader, to several leaders concurrently.
private struct BulkWriter: Sendable {
    /// The results of some writes, by their indexes.
    private typealias Results = [(index: Int, result: ConditionalWrite.Result)]

    private static let maximumBatchCount: Int = 512
    /// Small enough for a slow link, and for a proxy's usual limit of 1 MiB even if JSON escapes every byte.
    private static let maximumBatchBytes: Int = 128 << 10
    /// Partitions are ranges of slots, so with up to this many partitions, each range lies within one of them.
    private static let maximumSlotRanges: Int = 64
    /// Fewer writes than this do not pay for a request of their own, so a node forwards them to their leader.
    private static let writesPerSlotRange: Int = 32
    private static let concurrentSingleWrites: Int = 8

    let store: StoreClient
    let writes: [ConditionalWrite]

    func run() async -> [ConditionalWrite.Result] {
        var results = [ConditionalWrite.Result](repeating: .notSent, count: writes.count)
        for (index, result) in await send(makeBatches(), concurrency: { store.bulkPace.concurrency() }) {
            results[index] = result
        }
        return results
    }

    private static func size(of write: ConditionalWrite) -> Int { write.key.bytes.count + (write.value?.count ?? 0) }

    /// Returns the batches in an order in which the slot ranges take turns.
    private func makeBatches() -> [[Int]] {
        let rangeCount: Int = min(Self.maximumSlotRanges, writes.count / Self.writesPerSlotRange + 1)
        var ranges = [(batches: [[Int]], bytes: Int)](repeating: ([], 0), count: rangeCount)
        for (index, write) in writes.enumerated() {
            let range: Int = Int(Slot(of: write.key).rawValue) * rangeCount / Slot.count
            ranges[range].bytes += Self.size(of: write)
            if ranges[range].bytes > Self.maximumBatchBytes
                || ranges[range].batches.last?.count ?? .max >= Self.maximumBatchCount
            {
                ranges[range].batches.append([])
                ranges[range].bytes = Self.size(of: write)
            }
            ranges[range].batches[ranges[range].batches.count - 1].append(index)
        }
        return (0..<(ranges.map(\.batches.count).max() ?? 0)).flatMap { turn in
            ranges.compactMap { $0.batches.dropFirst(turn).first }
        }
    }

    /// Stops at a failure that may be the cluster's, because each further batch could wait for the whole timeout.
    private func send(_ batches: [[Int]], concurrency: () -> Int) async -> Results {
        await withTaskGroup(of: Results.self) { group in
            var (results, remaining, inFlightCount): (Results, ArraySlice<[Int]>, Int) = ([], batches[...], 0)
            while true {
                while inFlightCount < concurrency(), let batch = remaining.popFirst() {
                    inFlightCount += 1
                    group.addTask { await send(batch) }
                }
                guard let finished = await group.next() else { return results }
                inFlightCount -= 1
                results += finished
                for case (_, .failed(let error)) in finished where error.kind != .conflict && error.kind != .invalid {
                    remaining = []
                }
            }
        }
    }

    private func send(_ batch: [Int]) async -> Results {
        do throws(StoreError) {
            guard batch.count == 1 else { return try await sendUntilAccepted(batch) }
            let write: ConditionalWrite = writes[batch[0]]
            if let value = write.value {
                let condition: StoreClient.Condition = write.version.map { .ifVersion($0) } ?? .ifAbsent
                try await store.put(write.key, value, expiresAt: write.expiresAt, condition)
            } else {
                try await store.delete(write.key.description, ifVersion: write.version)
            }
            return [(batch[0], .applied)]
        } catch {
            // One invalid or forbidden write makes a node reject the whole batch, and nodes of 0.6.0 reject conditions
            // in a batch.
            guard error.kind == .invalid || error.status == 403, batch.count > 1 else {
                return batch.map { ($0, .failed(error)) }
            }
            return await send(batch.map { [$0] }, concurrency: { Self.concurrentSingleWrites })
        }
    }

    /// Repeats the writes that were not applied until the client's timeout, as a single write does.
    private func sendUntilAccepted(_ batch: [Int]) async throws(StoreError) -> Results {
        var budget = RetryBudget(within: store.timeout)
        var results: Results = try await sendOnce(batch, within: store.timeout)
        while true {
            let settledCount: Int = results.partition {
                if case .failed(let error) = $0.result { error.isRetryable } else { false }
            }
            guard settledCount < results.count, await budget.backoff() else { return results }
            let rejected: [Int] = results[settledCount...].map(\.index)
            results.removeLast(rejected.count)
            do { results += try await sendOnce(rejected, within: budget.remaining) } catch {
                return results + rejected.map { ($0, .failed(error)) }
            }
        }
    }

    private func sendOnce(_ batch: [Int], within timeout: Duration) async throws(StoreError) -> Results {
        var request = APIRequest(
            .post, "/batch", [("timeout", String(RetryBudget.serverTimeoutMilliseconds(within: timeout)))],
            headers: [("content-type", Reply.jsonMediaType)], body: encode(batch))
        request.routingKey = writes[batch[0]].key
        let response: ServerResponse = try await store.send(request)
        store.bulkPace.record(response)
        let parsed: [StreamedResult] = response.body.withUnsafeBytes(StreamedResult.parseResults) ?? []
        let results: Results = zip(batch, parsed).compactMap { index, result in
            result.result(of: writes[index]).map { (index, $0) }
        }
        guard results.count == batch.count else {
            throw StoreError(.notThisStore, "the response from \(response.sender) is incomplete", mayHaveHappened: true)
        }
        return results
    }

    private func encode(_ batch: [Int]) -> [UInt8] {
        var json = JSONWriter(capacity: batch.reduce(0) { $0 + Self.size(of: writes[$1]) + 96 })
        json.beginObject()
        json.name("operations")
        json.beginArray()
        for index in batch {
            let write: ConditionalWrite = writes[index]
            json.beginObject()
            json.name("op")
            json.string(write.value == nil ? "delete" : "put")
            json.name("key")
            json.string(utf8: write.key.bytes)
            if let value = write.value { json.value(value) }
            if write.expiresAt != 0 {
                json.name("expires_at")
                json.integer(write.expiresAt)
            }
            json.name(write.version == nil ? "if_absent" : "if_version")
            if let version = write.version { json.string(version) } else { json.boolean(true) }
            json.endObject()
        }
        json.endArray()
        json.endObject()
        return json.finishBytes()
    }
}
