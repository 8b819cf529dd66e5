/// The body of `POST /txn`. If all comparisons hold, `then` runs; otherwise `else` runs.
package struct TransactionDocument: Codable, Hashable, Sendable {
    /// A condition on a key, given by one of `value`, `version`, `exists` and `absent`.
    package struct Comparison: Codable, Hashable, Sendable {
        package var key: String
        package var value: String?
        package var encoding: String?
        package var version: String?
        package var exists: Bool?
        package var absent: Bool?

        package init(
            key: String, value: String? = nil, encoding: String? = nil, version: String? = nil, exists: Bool? = nil,
            absent: Bool? = nil
        ) {
            self.key = key
            self.value = value
            self.encoding = encoding
            self.version = version
            self.exists = exists
            self.absent = absent
        }
    }

    package var comparisons: [Comparison]?
    package var then: [BatchDocument.Operation]?
    package var otherwise: [BatchDocument.Operation]?

    package init(
        comparisons: [Comparison]? = nil, then: [BatchDocument.Operation]? = nil,
        otherwise: [BatchDocument.Operation]? = nil
    ) {
        self.comparisons = comparisons
        self.then = then
        self.otherwise = otherwise
    }

    private enum CodingKeys: String, CodingKey {
        case then
        case comparisons = "if"
        case otherwise = "else"
    }
}

/// The response to `POST /txn`.
package struct TransactionResultDocument: Codable, Hashable, Sendable {
    /// Whether all comparisons held, so that `then` ran. If `false`, the transaction ran its `else` branch instead.
    package var committed: Bool
    /// The results of the branch that ran, in the order of its operations.
    package var results: [BatchResultsDocument.Result]
}
