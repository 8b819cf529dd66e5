internal import KVJSON

/// A live view's state machine, without I/O or a clock. It merges a listing of the keys with the events of a watch
/// stream.
///
/// A listing is not a snapshot: it can contain half of a transaction, and be ahead of the stream. After a reset, the
/// listing and the events are therefore merged without being shown to readers. When the listing is complete, the view
/// opens a new stream, and shows the result once that stream has caught up. The stream that delivered the reset cannot
/// prove that it has caught up with the listing, because its heartbeats may predate the listing.
///
/// An empty listing from another cluster does not replace the entries, because that cluster probably awaits a restore.
struct ViewState: Sendable {
    enum Phase: Sendable {
        case awaitingReset, listing
        /// The listing is complete, but the current stream was opened before it completed.
        case listed
        case catchingUp, following
    }

    /// A value that changes whenever the state that readers see changes.
    struct Revision: Equatable, Sendable {
        let changeCount: Int
        let isCurrent: Bool
    }

    static let newClusterCode = "new_cluster"
    /// A watch has a heartbeat every second. Readers apply this limit themselves, because the task that would notice
    /// the silence may not be running, as in a process that was suspended or whose threads are all blocked.
    private static let silenceLimit = Duration.seconds(10)

    private let maximumBytes: Int
    private let maximumTombstones: Int
    private let rejectionTimeout: Duration
    /// The first and the latest of the rejections since the view was last current.
    private var rejections: (first: ContinuousClock.Instant, latest: ContinuousClock.Instant)?
    private var map = VersionedMap()
    /// The entries that readers see while the phase is not `following`.
    private var lastPublishedEntries: [[UInt8]: Entry] = [:]
    /// The changes received so far of a transaction that is still incomplete.
    private var pendingChanges: [Change] = []
    private var pendingChangeBytes = 0
    /// The number of the current watch stream. Each connection attempt increments it.
    private var streamNumber = 0
    /// How often the entries that readers see have changed. Publishing a listing counts as one change.
    private var changeCount = 0
    private var isCaughtUp = false
    /// The ID of the cluster that sent the latest reset.
    private var cluster: [UInt8]?
    /// The ID of the cluster whose entries readers see.
    private var publishedCluster: [UInt8]?

    private(set) var phase = Phase.awaitingReset
    /// The number of resets so far. It identifies the listing that is currently needed.
    private(set) var resetCount = 0
    /// The watch position at which the next stream resumes.
    private(set) var position: String?
    private(set) var needsNewStream = false
    private(set) var isEnded = false
    /// The error that ended the view.
    private(set) var finalError: StoreError?
    /// The latest error since the view was last current.
    private(set) var lastError: StoreError?
    /// When the stream was opened, or last delivered an item without a long silence before it.
    var heardAt: ContinuousClock.Instant?

    init(maximumBytes: Int, maximumTombstones: Int = 100_000, rejectionTimeout: Duration = .zero) {
        self.maximumBytes = maximumBytes
        self.maximumTombstones = maximumTombstones
        self.rejectionTimeout = rejectionTimeout
    }

    var error: StoreError? { isEnded ? finalError : lastError.flatMap { $0.isRetryable ? $0 : nil } }
    var isLoaded: Bool { changeCount > 0 }
    var isCurrent: Bool { phase == .following && isCaughtUp && !isEnded }
    var snapshot: ViewSnapshot {
        ViewSnapshot(entriesByKey: phase == .following ? map.entries : lastPublishedEntries, isCurrent: isCurrent)
    }

    /// What readers see: `isCurrent`, unless the watch has been silent for too long.
    func isCurrent(at now: ContinuousClock.Instant) -> Bool { isCurrent && hasHeardRecently(now) }

    private func hasHeardRecently(_ now: ContinuousClock.Instant) -> Bool {
        heardAt.map { now - $0 < Self.silenceLimit } ?? false
    }

    func revision(at now: ContinuousClock.Instant) -> Revision {
        Revision(changeCount: changeCount, isCurrent: isCurrent(at: now))
    }

    func snapshot(at now: ContinuousClock.Instant) -> ViewSnapshot {
        ViewSnapshot(entriesByKey: snapshot.entriesByKey, isCurrent: isCurrent(at: now))
    }

    /// Whether the listing for this reset, identified by its value of `resetCount`, is still needed.
    func needsListing(_ resetNumber: Int) -> Bool { phase == .listing && resetNumber == resetCount && !isEnded }

    /// Records that a new stream is about to connect. Returns the position to resume from.
    mutating func beginStream() -> String? {
        streamNumber += 1
        needsNewStream = false
        if phase == .listed { phase = .catchingUp }
        return position
    }

    /// Records that the stream has ended. Discards an incomplete transaction, which the next stream repeats from its
    /// start.
    mutating func endStream() {
        isCaughtUp = false
        clearPendingChanges()
    }

    /// Applies an item of the stream. After a long silence, its heartbeats may have waited in a buffer, so only a new
    /// stream can show that the view has caught up.
    mutating func receive(_ item: WatchItem, _ now: ContinuousClock.Instant) {
        apply(item)
        if hasHeardRecently(now) {
            heardAt = now
        } else if case .heartbeat = item {
            needsNewStream = true
        }
    }

    mutating func apply(_ item: WatchItem) {
        guard !isEnded else { return }
        switch item {
        case .reset(let newPosition):
            beginReload(.listing)
            position = newPosition ?? position
            cluster = position.flatMap(Self.clusterID)
            resetCount += 1
        case _ where phase == .awaitingReset: break
        case .change(_, _, let decode):
            guard let change = decode() else { return }
            pendingChanges.append(change)
            pendingChangeBytes += VersionedMap.size(key: change.key, value: change.value)
            if change.isLast { applyPendingChanges() }
        case .heartbeat(let newPosition, let isBehind):
            position = newPosition ?? position
            isCaughtUp = !isBehind
            if isCaughtUp { handleCaughtUp(hasPosition: newPosition != nil) }
        }
        checkLimits()
    }

    mutating func apply(page: [Entry], isLast: Bool, afterReset resetNumber: Int) {
        guard needsListing(resetNumber) else { return }
        for entry in page { map.put(entry) }
        if isLast {
            phase = .listed
            needsNewStream = true
        }
        checkLimits()
    }

    /// Only the first load fails fast, because its errors are probably the caller's mistake. Later, one server's
    /// response says little about the other servers, or about the next minute.
    mutating func handleFailure(_ failure: StoreError, _ now: ContinuousClock.Instant) {
        guard !isEnded else { return }
        if failure.code == Reply.unknownPositionCode, position != nil { return restart() }
        lastError = failure
        guard isLoaded || failure.isRetryable else { return end(failure) }
        guard failure.kind == .refused else { return }
        // After a long pause between rejections, it is not known that the token has been invalid all that time.
        let first = rejections.flatMap { now - $0.latest < .seconds(60) ? $0.first : nil } ?? now
        rejections = (first, now)
        if now - first >= rejectionTimeout { end(failure) }
    }

    mutating func end(_ failure: StoreError?) {
        guard !isEnded else { return }
        isEnded = true
        finalError = failure
    }

    private mutating func handleCaughtUp(hasPosition: Bool) {
        if phase == .catchingUp {
            if cluster != publishedCluster, map.entries.isEmpty, !lastPublishedEntries.isEmpty {
                lastError = StoreError(
                    .unavailable,
                    "a new cluster has replaced the old one, and has none of the view's keys; restore them, or restart "
                        + "the view to accept that they are gone", code: Self.newClusterCode)
                rejections = nil
                return
            }
            publishedCluster = cluster
            phase = .following
            lastPublishedEntries = [:]
            changeCount += 1
        }
        guard phase == .following else { return }
        (lastError, rejections) = (nil, nil)
        if hasPosition { map.removeTombstones(fromStream: streamNumber) }
    }

    /// A position starts with a format byte and the eight bytes of the cluster ID, which are 12 characters of base64.
    private static func clusterID(inPosition position: String) -> [UInt8]? {
        guard let bytes = Base64.decodeURLSafe(Array(position.utf8.prefix(12))), bytes.count == 9 else { return nil }
        return Array(bytes.dropFirst())
    }

    private mutating func applyPendingChanges() {
        for change in pendingChanges {
            if map.apply(change, fromStream: streamNumber), phase == .following { changeCount += 1 }
        }
        clearPendingChanges()
    }

    private mutating func checkLimits() {
        if map.totalBytes > maximumBytes {
            end(
                StoreError(
                    .invalid, "the view exceeds \(maximumBytes) bytes; use a longer prefix, or raise maximumBytes",
                    code: "view_too_large"))
        } else if map.tombstoneCount > maximumTombstones || pendingChangeBytes > maximumBytes {
            restart()
        }
    }

    /// Reloads the view by discarding the position, because a stream without a position begins with a reset.
    private mutating func restart() {
        beginReload(.awaitingReset)
        position = nil
        needsNewStream = true
    }

    private mutating func beginReload(_ next: Phase) {
        if phase == .following { lastPublishedEntries = map.entries }
        map = VersionedMap()
        phase = next
        clearPendingChanges()
    }

    private mutating func clearPendingChanges() {
        pendingChanges = []
        pendingChangeBytes = 0
    }
}
