/// Buffers the backup pages (batches of records) of one partition until its scan is complete.
///
/// The snapshot's output may be a pipe. Pages that were written to a pipe cannot be retracted if the scan has to
/// restart, and a slow pipe must not delay the scan.
///
/// `@unchecked Sendable`: one task fills it, and hands it over before another replays it.
final class PageSpool: @unchecked Sendable {
    private let spool: Spool
    private var pages: [Range<Int>] = []

    init(directory: String) { spool = Spool(in: directory, memoryBytes: 16 << 20) }

    var byteCount: Int { pages.last?.upperBound ?? 0 }

    func append(_ page: [UInt8]) throws { pages.append(try spool.append(page)) }

    func replay(_ body: ([UInt8]) throws -> Void) throws {
        for page in pages { try body(spool.read(page)) }
    }
}
