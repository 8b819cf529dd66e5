import KVClient
import KVSystem
import Synchronization

/// The time by which a transfer judges expiry. It follows the cluster, because this machine's clock may be the wrong
/// one: a restore would then skip live keys as expired.
final class TransferClock: Sendable {
    /// The cluster's time minus the boot clock, in milliseconds; `nil` until the cluster was asked.
    private let offset = Mutex<Int64?>(nil)

    private static var boot: Int64 { Int64(Clocks.bootMicroseconds() / 1_000) }

    var milliseconds: UInt64 {
        offset.locked { $0 }.map { UInt64(clamping: Self.boot + $0) } ?? Clocks.wallMilliseconds()
    }

    /// Asks the cluster for its time, once. This machine's clock is more precise, so it is used if the cluster agrees.
    func follow(_ store: StoreClient) async throws(StoreError) {
        guard offset.locked({ $0 == nil }), let range = try await store.clusterTime() else { return }
        let local: UInt64 = Clocks.wallMilliseconds()
        let time: UInt64 = range.contains(local) ? local : (range.lowerBound + range.upperBound) / 2
        offset.locked { $0 = Int64(clamping: time) - Self.boot }
    }
}

extension TransferContext {
    /// The cluster's time, in milliseconds since 1970, within about a second. Call `readClusterTime` first.
    package var now: UInt64 { clock.milliseconds }

    package func readClusterTime() async throws(TransferError) {
        do { try await clock.follow(store) } catch { throw TransferError(error) }
    }
}
