import KVProtocols
import KVSystem
import Synchronization

/// A controller's newest durable cluster map, for threads that must not wait for the controller's queue.
final class PublishedMap: Sendable {
    private let map = Mutex<ClusterMap?>(nil)

    var value: ClusterMap? {
        get { map.locked { $0 } }
        set { map.locked { $0 = newValue } }
    }
}
