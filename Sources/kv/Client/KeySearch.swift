import KVClient
import KVDocuments
import KVProtocols

/// Fetches the pages of `kv ls --match`, and shows the progress.
struct KeySearch {
    private let text: String
    private let pattern: KeyPattern
    private let progress = ProgressBar()
    private var scannedCount: Int = 0

    /// Returns `nil` if the text is not a valid pattern.
    init?(_ text: String) {
        guard let pattern = KeyPattern(Array(text.utf8)) else { return nil }
        self.text = text
        self.pattern = pattern
    }

    /// Returns at most `limit` matching keys. Call `endProgress` before printing them.
    mutating func nextPage(
        _ reader: KeyReader, _ prefix: String?, cursor: String?, limit: Int, _ options: [(String, String?)]
    ) async throws -> KeysDocument {
        var page: KeysDocument
        do {
            page = try await reader.list(prefix, cursor: cursor, limit: limit, options + [("match", text)]).page
        } catch let failure as CommandFailure where failure.problemCode == "unknown_parameter" {
            // Nodes older than 0.6.0 cannot search.
            page = try await reader.list(prefix, cursor: cursor, options).page
            page.scanned = page.keys.count
            page.keys.removeAll { !pattern.matches(Array($0.key.utf8)) }
            if page.keys.count > limit {
                page.keys.removeLast(page.keys.count - limit)
                page.nextCursor = page.keys.last.map { KeyReader.cursor(after: $0.key) }
            }
        }
        scannedCount &+= page.scanned ?? 0
        progress.show("searched", UInt64(clamping: scannedCount), of: 0)
        return page
    }

    func endProgress() { progress.erase() }
}
