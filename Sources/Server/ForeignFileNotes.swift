import Dispatch
import FoundationEssentials
import KVProtocols
import KVStorage
import Logging
import Synchronization

/// Names the files in a data directory that its backend cannot prove to be its own. The directory is listed in the
/// background, because it can have millions of entries, and a heartbeat must not wait for a disk.
final class ForeignFileNotes: Sendable {
    /// The first few of any number of names.
    private struct NameList {
        private static let maximumNames: Int = 5
        private static let maximumNameBytes: Int = 100

        private var first: [String] = []
        private var count: Int = 0

        mutating func add(_ name: String) {
            first = Array((first + [name]).sorted().prefix(Self.maximumNames))
            count += 1
        }

        /// `nil` if there are no names.
        var text: String? {
            let quoted: [String] = first.map {
                "'\(String(decoding: Terminal.printable($0).utf8.prefix(Self.maximumNameBytes), as: UTF8.self))'"
            }
            let more: String = count > first.count ? " and \(count - first.count) more" : ""
            return count == 0 ? nil : quoted.joined(separator: ", ") + more
        }
    }

    private struct State {
        var notes: [String] = []
        /// `nil` during a listing.
        var nextListingAt: ContinuousClock.Instant? = .now
    }

    private static let minimumPause: Duration = .seconds(5)
    /// The pause after a listing is this many times as long as the listing took.
    private static let pauseFactor: Int = 200

    private let setup: BackendSetup
    private let changer: BackendChanger
    private let path: String
    private let queue = DispatchQueue(label: "kv-foreign-files")
    private let state = Mutex(State())

    init(setup: BackendSetup, changer: BackendChanger, directory: DataDirectory) {
        self.setup = setup
        self.changer = changer
        path = directory.path
    }

    /// Returns the result of the latest listing, and starts another if it is due. See `HostNotes.currentNotes`.
    func notes() -> [String] {
        state.locked { state in
            if let due = state.nextListingAt, due <= .now {
                state.nextListingAt = nil
                queue.async { self.refresh() }
            }
            return state.notes
        }
    }

    private func refresh() {
        let start: ContinuousClock.Instant = .now
        defer { state.locked { $0.nextListingAt = .now + max(Self.minimumPause, (.now - start) * Self.pauseFactor) } }
        // During a conversion, the directory has the files of two backends in turn.
        let change: BackendChange? = changer.change
        guard change?.state != .running else { return }
        let notes: [String]
        do throws(StorageError) {
            notes = try list()
        } catch {
            return setup.logger.debug("failed to list the data directory", metadata: ["error": "\(error)"])
        }
        guard changer.change == change else { return }
        let previous: [String] = state.locked { exchange(&$0.notes, with: notes) }
        for note in notes where !previous.contains(note) { setup.logger.warning("this process \(note)") }
    }

    private func list() throws(StorageError) -> [String] {
        var (foreign, doubtful) = (NameList(), NameList())
        if let files = changer.backend.keyFiles {
            try files.forEachUnprovenFile { name, mayBeRecord in
                if mayBeRecord { doubtful.add(name) } else { foreign.add(name) }
            }
        } else {
            let entries = try ForeignEntries(in: path, backendFiles: setup.storedBackendFiles())
            for name in try entries.names + entries.nestedPaths() where !name.hasPrefix(".") { foreign.add(name) }
        }
        let displacedPath: String = "\(path)/\(BackendFiles.displacedDirectoryName)"
        return [
            doubtful.text.map {
                "cannot tell whether these files in \(path) are yours, or keys that lost their attributes: \($0). Other "
                    + "replicas settle this automatically. If there are none, kv recover --yes --accept-loss drops "
                    + "those keys and leaves the files for you to move"
            },
            foreign.text.map { "ignores other files in its data directory \(path): \($0). Move them elsewhere" },
            try displacedFiles(in: displacedPath).text.map {
                "has moved files to \(displacedPath), because keys needed their names: \($0). Move them elsewhere"
            },
        ].compactMap(\.self)
    }

    private func displacedFiles(in directory: String) throws(StorageError) -> NameList {
        var names = NameList()
        guard FileManager.default.fileExists(atPath: directory) else { return names }
        let disk = SystemDisk()
        for number in try disk.entryNames(in: directory) where Int(number) != nil {
            for name in try disk.entryNames(in: "\(directory)/\(number)") { names.add("\(number)/\(name)") }
        }
        return names
    }
}
