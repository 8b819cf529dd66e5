import KVProtocols

extension Repair {
    /// The limits for the copies that a member has not acknowledged.
    struct Window {
        let maximumCopies: Int
        /// The limit for the total size of the copied values; a single larger value is still sent. The limit is small
        /// because clients' writes wait behind the copies in flight, and up to eight partitions may be sending copies
        /// concurrently.
        let maximumBytes: Int

        init(_ settings: MachineSettings, hasNoClientLoad: Bool) {
            let factor = hasNoClientLoad ? max(1, settings.idleRepairFactor) : 1
            maximumCopies = settings.repairWindow * factor
            maximumBytes = factor * 64 << 10
        }
    }

    /// Copies that are sent, and acknowledged, as one message.
    struct Page: Sendable {
        let round: UInt64
        private(set) var entries: [WalkPage.Entry] = []
        /// The bytes of the copied values.
        private(set) var bytes = 0

        init(round: UInt64) { self.round = round }

        mutating func append(_ key: Key, _ record: Record) {
            entries.append(WalkPage.Entry(key: key, version: record.version))
            bytes += record.value?.count ?? 0
        }

        /// Whether the page is ready to send. A page is full once it reaches half of the window, so that the member
        /// stores one page while the next is in flight. It also has fixed limits, so that other partitions on the same
        /// node do not wait too long.
        func isFull(_ window: Window) -> Bool {
            entries.count >= max(1, min(Page.maximumEntries, window.maximumCopies / 2))
                || bytes >= min(Page.maximumBytes, window.maximumBytes / 2)
        }

        private static let maximumEntries = 128
        private static let maximumBytes = 128 << 10
    }
}
