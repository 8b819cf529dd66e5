import KVProtocols
import KVReplication

/// The changes and the new state of a watcher since its previous delivery.
struct WatchDelivery: Sendable {
    let batches: [ChangeBatch]
    let bytes: Int
    /// The position before the batches.
    let start: WatchCursor
    /// Whether the watcher was not up to date before the batches.
    let startedBehind: Bool
    /// The state after the batches, as a report that contains no changes.
    let finalReport: WatchReport

    /// The whole delivery as one report.
    var report: WatchReport {
        var report: WatchReport = finalReport
        report.changes = batches.count == 1 ? batches[0].changes : batches.flatMap(\.changes)
        return report
    }

    /// The delivery as reports of about `targetBytes`, each with the position after its changes. A slow client whose
    /// connection closes then resumes within the delivery, instead of starting it again and again.
    func reports(targetBytes: Int) -> some Sequence<WatchReport> {
        let whole: WatchReport = report
        var cursor: WatchCursor = start
        return sequence(state: Int?.some(0)) { nextIndex -> WatchReport? in
            guard let first = nextIndex.take() else { return nil }
            guard let end = Self.endOfPart(of: whole, from: first, targetBytes: targetBytes) else {
                var rest: WatchReport = whole
                rest.changes.removeFirst(first)
                return rest
            }
            nextIndex = end
            for change in whole.changes[first..<end] {
                let index = Int(change.key.partition(of: cursor.versions.count).rawValue)
                // While a reset is due, the watcher's position stays before the gap, or is missing.
                guard let earlier = cursor.versions[index], let final = whole.cursor.versions[index] else { continue }
                cursor.versions[index] = max(earlier, min(change.record.version, final))
            }
            var part = WatchReport(changes: Array(whole.changes[first..<end]), cursor: cursor)
            part.isBehind = startedBehind || whole.isBehind || whole.isReset
            part.isPartial = true
            return part
        }
    }

    /// The index after the part that begins at `first`; `nil` if that part is the last.
    private static func endOfPart(of whole: WatchReport, from first: Int, targetBytes: Int) -> Int? {
        var bytes: Int = 0
        for index in whole.changes.indices.dropFirst(first).dropLast() {
            bytes += ChangeBatch.bytes(of: whole.changes[index])
            if bytes >= targetBytes, whole.endsTransaction(at: index) { return index + 1 }
        }
        return nil
    }
}
