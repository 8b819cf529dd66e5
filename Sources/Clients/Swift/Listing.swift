internal import KVDocuments
internal import KVProtocols

extension StoreClient {
    /// All keys that begin with `prefix`, in the order of their bytes.
    ///
    /// Each page of up to 1000 keys is requested when it is reached. A page shows chosen values only, but the pages are
    /// not one snapshot: concurrent changes may be included or not. Keys are never left out silently: when a partition
    /// does not answer in time, the listing throws `StoreError` of the kind `unavailable`.
    /// - Parameter delimiter: groups keys that contain it after the prefix, as folders do: `keys("a/", delimiter: "/")`
    ///   gives `a/b` and `a/c/`.
    public func keys(_ prefix: String = "", delimiter: String? = nil) -> Listing<String> {
        Listing(self, [("prefix", prefix)] + (delimiter.map { [("delimiter", $0)] } ?? [])) { page in
            let names = page.keys.map(\.key) + page.prefixes
            return page.prefixes.isEmpty ? names : names.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
        }
    }

    /// As `keys`, with values and versions. A page holds up to 4 MiB of values.
    public func entries(_ prefix: String = "") -> Listing<Entry> {
        Listing(self, [("prefix", prefix), ("values", "true")]) { page in
            let entries = page.keys.compactMap { Entry($0) }
            return entries.count == page.keys.count ? entries : nil
        }
    }
}

/// The result of a listing, page by page. Each iteration sends new requests.
public struct Listing<Element: Sendable>: AsyncSequence, Sendable {
    public typealias Failure = StoreError

    private let client: StoreClient
    private let query: [(String, String)]
    /// `nil` when the page doesn't have the store's form.
    private let read: @Sendable (KeysDocument) -> [Element]?

    init(
        _ client: StoreClient, _ query: [(String, String)],
        _ read: @escaping @Sendable (KeysDocument) -> [Element]?
    ) {
        self.client = client
        self.query = query + [("limit", "1000")]
        self.read = read
    }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(listing: self) }

    public struct AsyncIterator: AsyncIteratorProtocol {
        let listing: Listing
        private var page: ArraySlice<Element> = []
        /// `nil` after the last page.
        private var cursor: String? = ""

        init(listing: Listing) { self.listing = listing }

        public mutating func next() async throws(StoreError) -> Element? {
            while page.isEmpty, let last = cursor {
                let (elements, cursor) = try await listing.page(after: last)
                page = elements[...]
                self.cursor = cursor
            }
            return page.popFirst()
        }
    }

    private func page(after cursor: String) async throws(StoreError) -> ([Element], cursor: String?) {
        let query = cursor.isEmpty ? query : query + [("cursor", cursor)]
        return try await client.call(Request(.get, "/keys", query, isTimed: false)) { reply throws(StoreError) in
            let document = try reply.document(KeysDocument.self)
            guard document.incomplete.isEmpty else {
                throw StoreError(
                    .unavailable, "the listing is incomplete (unavailable partitions: \(document.incomplete.count))",
                    code: "no_partition")
            }
            // A page that makes no progress would lead to an endless listing.
            guard let elements = read(document), document.nextCursor != cursor else { throw reply.isForeign() }
            return (elements, document.nextCursor)
        }
    }
}

extension Entry {
    /// `nil` when the document has no value, or no version.
    init?(_ document: EntryDocument) {
        guard let value = document.bytes, let version = Version(document.version) else { return nil }
        self.init(key: document.key, value: value, version: version, expiresAt: document.expiresAt)
    }
}
