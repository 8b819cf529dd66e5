import FoundationEssentials
import KVClient
import KVDocuments
import KVProtocols
import KVServer

/// Lists the existing keys for `kv watch --initial`, and remembers their versions so that the watch can skip changes
/// that the listing already showed.
struct InitialKeys {
    /// The maximum number of versions to remember, which bounds memory. For keys beyond this limit, an older event may
    /// be printed after the listed value.
    private static let maximumVersions = 1_000_000

    private let context: TransferContext
    private let prefix: String?
    /// The only key to read, if a single key is watched; `nil` to list the keys under `prefix`.
    private let key: String?
    private var listedVersions: [[UInt8]: KVProtocols.Version] = [:]

    init(_ context: TransferContext, prefix: String?, key: String?) {
        self.context = context
        self.prefix = prefix
        self.key = key
    }

    /// Whether the last listing already included this change or a later change to its key.
    func alreadyListed(_ change: Change) -> Bool {
        listedVersions[Array(change.key.utf8)].map { $0 >= change.version } ?? false
    }

    /// Passes each key to `show` as a put event. If a partition is unavailable, waits until it is available again
    /// instead of omitting its keys.
    mutating func list(_ show: (EventParser.Event) -> Void) async throws {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        listedVersions = [:]
        var cursor: String?
        repeat {
            let page = try await fetchPage(after: cursor)
            for entry in page.entries {
                if listedVersions.count < Self.maximumVersions {
                    listedVersions[Array(entry.key.utf8)] = .init(entry.version)
                }
                show(EventParser.Event(name: "put", data: Array(try encoder.encode(entry))))
            }
            cursor = page.next
        } while cursor != nil
    }

    private func fetchPage(after cursor: String?) async throws -> (entries: [EntryDocument], next: String?) {
        var hasWarned = false
        while true {
            do {
                if let key { return (try await context.get(key).map { [$0] } ?? [], nil) }
                let page = try await context.list(prefix, cursor: cursor, [("values", "true")]).page
                return (page.keys, page.nextCursor)
            } catch let failure as CommandFailure where failure.isTransient {
                if !hasWarned { Terminal.printError(failure.message + "; retrying") }
                hasWarned = true
                try await Task.sleep(for: Watch.retryDelay)
            }
        }
    }
}
