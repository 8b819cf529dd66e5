import KVProtocols
import Synchronization

/// The index of one partition, with its own lock, so that readers of different partitions don't block each other.
final class FileShard: Sendable {
    struct State {
        /// The backend's directories, or `nil` once the backend is closed. They are the same for every shard, but are
        /// stored here so that a reader gets them and the index under one lock.
        var directories: FileDirectories?
        var index: KeyIndex
        /// See `KeyFiles.setLacksRecords`.
        var lacksRecords: Bool = false
    }

    let state: Mutex<State>

    init(directories: FileDirectories, index: KeyIndex) { state = Mutex(State(directories: directories, index: index)) }
}
