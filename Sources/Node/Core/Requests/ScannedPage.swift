import KVPeers
import KVProtocols

/// A page that a leader has scanned. It is sent once all checks on it have finished.
///
/// `@unchecked Sendable`: a page is created and used only on the core's thread.
final class ScannedPage: @unchecked Sendable {
    var merge: PageMerge
    /// The requested partitions that the page does not cover, in addition to those that it could not read completely.
    var unavailable: Set<PartitionID>
    private let partitionCount: Int
    private var runningCheckCount: Int = 0
    private var completion: ((PeerReply) -> Void)?

    init(_ merge: PageMerge, unavailable: Set<PartitionID>, partitionCount: Int) {
        self.merge = merge
        self.unavailable = unavailable
        self.partitionCount = partitionCount
    }

    /// An estimate of the memory that the page uses, in bytes.
    var bytes: Int { merge.entries.reduce(0) { $0 + 128 + $1.key.bytes.count + ($1.record.value?.count ?? 0) } }

    /// Delays the page until the returned closure is called, which must happen exactly once.
    func beginCheck() -> () -> Void {
        runningCheckCount += 1
        return { [self] in
            runningCheckCount -= 1
            respondIfChecked()
        }
    }

    /// Passes the page to `completion` as soon as no check is running.
    func whenChecked(_ completion: @escaping (PeerReply) -> Void) {
        self.completion = completion
        respondIfChecked()
    }

    private func respondIfChecked() {
        guard runningCheckCount == 0, let completion = completion.take() else { return }
        completion(
            merge.reply(unavailable: unavailable.union(merge.incompletePartitions), partitionCount: partitionCount))
    }
}
