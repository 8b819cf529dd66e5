import KVProtocols
import Synchronization

/// The index of one partition, with its own lock, so that readers of different partitions don't block each other.
final class FileShard: Sendable {
    struct State {
        /// `nil` once the backend is closed. Each shard refers to the same directories, so a reader needs only one
        /// lock.
        var directories: FileDirectories?
        var index: KeyIndex
    }

    let state: Mutex<State>

    init(directories: FileDirectories, index: KeyIndex) { state = Mutex(State(directories: directories, index: index)) }
}
