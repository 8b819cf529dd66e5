import KVClient
import KVDocuments
import KVProtocols

/// Fetches the pages of `kv ls --match`, and shows the progress.
struct KeySearch {
    private let text: String
    private let progress = ProgressBar()
    private var scannedCount: Int = 0

    /// Returns `nil` if the text is not a valid pattern.
    init?(_ text: String) {
        guard KeyPattern(Array(text.utf8)) != nil else { return nil }
        self.text = text
    }

    /// Returns at most `limit` matching keys. Call `endProgress` before printing them.
    mutating func nextPage(
        _ context: TransferContext, _ prefix: String?, cursor: String?, limit: Int, _ options: [(String, String?)]
    ) async throws -> KeysDocument {
        let page = try await context.list(
            prefix, cursor: cursor, limit: limit, options + [("match", text)], acceptsPartialPages: true
        ).page
        scannedCount &+= page.scanned ?? 0
        progress.show("searched", UInt64(clamping: scannedCount), of: 0)
        return page
    }

    func endProgress() { progress.erase() }
}
