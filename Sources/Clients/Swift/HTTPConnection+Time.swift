internal import FoundationEssentials

extension HTTPConnection {
    /// Reads the `Date` header of a route that only nodes serve and that every token may read. A controller's own
    /// responses show its machine's clock.
    func clusterTime() async throws(StoreError) -> ClosedRange<UInt64>? {
        let sentAt: ContinuousClock.Instant = .now
        let response: ServerResponse = try await send(APIRequest(.get, "/backup"))
        guard let date = Self.parseDate(response.header("date")) else { return nil }
        let earliest = UInt64(clamping: Int64(date.timeIntervalSince1970) * 1_000)
        return earliest...earliest + 1_000 + UInt64((.now - sentAt) / .milliseconds(1))
    }

    /// Parses a date such as `Sun, 06 Nov 1994 08:49:37 GMT`.
    private static func parseDate(_ text: String) -> Date? {
        let fields: [Substring] = text.split(separator: " ")
        let months: [Substring] = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec".split(separator: " ")
        guard fields.count == 6, let month = months.firstIndex(of: fields[2]) else { return nil }
        return try? Date(
            "\(fields[3])-\(month < 9 ? "0" : "")\(month + 1)-\(fields[1])T\(fields[4])Z", strategy: .iso8601)
    }
}

extension StoreClient {
    /// See `StoreConnection.clusterTime`.
    package func clusterTime() async throws(StoreError) -> ClosedRange<UInt64>? { try await connection.clusterTime() }
}
