import KVProtocols

/// A backend read that a reader thread can run.
enum BackendRead: Sendable {
    case record(PartitionID, Key)
    case version(PartitionID, Key)
    case page(ScanRequest)

    enum Response: Sendable {
        case record(Record?)
        case version(Version?)
        case page(ScanStep)
        case failure(StorageError)

        /// The estimated memory of the response, in bytes.
        var bytes: Int {
            switch self {
            case .record(let record): record?.value?.count ?? 0
            case .page(let page): page.entries.reduce(0) { $0 + $1.key.bytes.count + 128 }
            case .version, .failure: 0
            }
        }
    }

    /// Runs the read. Blocks until the backend responds.
    func run(on backend: any StorageBackend) -> Response {
        do {
            switch self {
            case .record(let partition, let key): return .record(try backend.read(partition, key))
            case .version(let partition, let key): return .version(try backend.version(partition, key))
            case .page(let request): return .page(try backend.scanUpToLimit(request))
            }
        } catch {
            return .failure(error)
        }
    }
}

/// Entries in key order, complete up to the key `resumeAfter`. A `resumeAfter` of `nil` means the end of the partition.
typealias ScanStep = (entries: [ScanPage.Entry], resumeAfter: Key?)

extension StorageBackend {
    /// Scans up to the request's limit, even if the backend returns shorter pages.
    ///
    /// Full pages matter to a caller that needs a whole key range: it starts again from the beginning each time that a
    /// page arrives, and rereads the earlier pages from `PrefetchCache`. With many short pages, the first could expire
    /// from the cache before the last one arrives.
    fileprivate func scanUpToLimit(_ request: ScanRequest) throws(StorageError) -> ScanStep {
        var (nextRequest, entries) = (request, [ScanPage.Entry]())
        while true {
            let page = try checkedScan(nextRequest)
            entries += page.entries
            guard page.resumeAfter != nil, entries.count < request.limit else { return (entries, page.resumeAfter) }
            (nextRequest.after, nextRequest.limit) = (page.resumeAfter, request.limit - entries.count)
        }
    }

    /// Returns one page of a scan. Throws if the page makes no progress, because the scan would then never finish.
    func checkedScan(_ request: ScanRequest) throws(StorageError) -> ScanStep {
        let page = try scan(request)
        guard page.isLast || !page.entries.isEmpty else {
            throw StorageError(.io, "the backend returned an empty page that is not the last one")
        }
        let resumeAfter = page.isLast ? nil : page.entries.last?.key
        if let after = request.after, let resumeAfter, resumeAfter <= after {
            throw StorageError(.damaged, "the backend returned keys out of order")
        }
        return (page.entries, resumeAfter)
    }
}

/// A backend read that was handed to the reader pool, and its result. Confined to the node's event loop.
package final class Fetch {
    let read: BackendRead
    /// Whether the read has finished or was abandoned.
    package private(set) var isDone = false
    /// The result of the read; `nil` before the read has finished, and after the result was evicted.
    var response: BackendRead.Response?

    init(_ read: BackendRead) { self.read = read }

    func finish(with response: BackendRead.Response?) { (isDone, self.response) = (true, response) }
}
