// Answers about keys and their values.

/// A key with its properties: an item of a listing, the JSON form of a value, and a change that a watch reports.
package struct EntryDocument: Codable, Hashable, Sendable {
    package var key: String
    /// Absent when values were not requested, and for a deleted key.
    package var value: String?
    /// `base64` when the value is no text; absent otherwise.
    package var encoding: String?
    package var version: String
    /// In milliseconds since 1970; absent when the value doesn't expire.
    package var expiresAt: UInt64?
    /// Bytes of the whole value; only in lists that show values.
    package var size: Int?
    /// The same for all changes of one transaction; only in watches.
    package var transaction: String?

    package init(key: String, value: String?, encoding: String?, version: String, expiresAt: UInt64?) {
        self.key = key
        self.value = value
        self.encoding = encoding
        self.version = version
        self.expiresAt = expiresAt
    }

    private enum CodingKeys: String, CodingKey {
        case key, value, encoding, version, size, transaction
        case expiresAt = "expires_at"
    }
}

/// The result of a write: `PUT /kv/{key}` and `POST /kv/{key}/increment`.
package struct WrittenDocument: Codable, Hashable, Sendable {
    package var key: String
    /// The sum of an increment; absent otherwise.
    package var value: String?
    package var version: String
    /// The number of members that had it on disk, and the number that had to.
    package var acks: Int
    package var required: Int
    /// Only when it was asked for.
    package var path: Path?

    /// The write's way through the members of its partition.
    package struct Path: Codable, Hashable, Sendable {
        package var asked: String
        package var leader: String
        /// In milliseconds after the write arrived. This and the members are known only when the leader was asked.
        package var chosenMs: Double?
        package var members: [Member]?

        private enum CodingKeys: String, CodingKey {
            case asked, leader, members
            case chosenMs = "chosen_ms"
        }
    }

    package struct Member: Codable, Hashable, Sendable {
        package var node: String
        /// `nil` (null) when the member had not stored it yet.
        @OrNull package var onDiskMs: Double?

        private enum CodingKeys: String, CodingKey {
            case node
            case onDiskMs = "on_disk_ms"
        }
    }
}

/// `GET /keys`: a page of a listing.
package struct KeysDocument: Codable, Hashable, Sendable {
    package var keys: [EntryDocument]
    /// The common prefixes, up to the delimiter, of keys that were not listed themselves.
    package var prefixes: [String]
    /// Where the next page begins; `nil` (null) after the last one.
    @OrNull package var nextCursor: String?
    /// Partitions that could not be queried: their keys are missing.
    package var incomplete: [Int]

    private enum CodingKeys: String, CodingKey {
        case keys, prefixes, incomplete
        case nextCursor = "next_cursor"
    }
}

/// The body of `POST /batch`.
package struct BatchDocument: Codable, Hashable, Sendable {
    package struct Operation: Codable, Hashable, Sendable {
        /// `get`, `put`, `delete` or `increment`.
        package var op: String
        package var key: String
        package var value: String?
        package var encoding: String?
        /// The time to live in seconds.
        package var ttl: Double?
        /// What an increment adds; 1 when absent.
        package var by: Int64?
        package var keepTTL: Bool?

        private enum CodingKeys: String, CodingKey {
            case op, key, value, encoding, ttl, by
            case keepTTL = "keep_ttl"
        }

        package init(
            op: String, key: String, value: String? = nil, encoding: String? = nil, ttl: Double? = nil,
            by: Int64? = nil
        ) {
            self.by = by
            self.op = op
            self.key = key
            self.value = value
            self.encoding = encoding
            self.ttl = ttl
        }
    }

    package var operations: [Operation]

    package init(operations: [Operation]) { self.operations = operations }
}

/// The answer of `POST /batch`: the result of each operation, in the same order.
package struct BatchResultsDocument: Codable, Hashable, Sendable {
    /// The members of an entry, of a write or of a problem, by `status`.
    package struct Result: Codable, Hashable, Sendable {
        package var op: String
        package var key: String
        package var status: Int
        package var value: String?
        package var encoding: String?
        package var version: String?
        package var expiresAt: UInt64?
        package var acks: Int?
        package var required: Int?
        package var type: String?
        package var title: String?
        package var detail: String?
        package var code: String?
        package var acked: Int?
        package var outcome: String?
        /// Only in the response to `POST /session`.
        package var receipt: String?

        private enum CodingKeys: String, CodingKey {
            case receipt
            case op, key, status, value, encoding, version, acks, required, type, title, detail, code, acked, outcome
            case expiresAt = "expires_at"
        }
    }

    package var results: [Result]
}

/// `GET /replicas`: what each member of the key's partition holds.
package struct ReplicasDocument: Codable, Hashable, Sendable {
    package struct Replica: Codable, Hashable, Sendable {
        package var node: String
        /// `leader` or `member`.
        package var role: String
        /// `ok`, `missing`, `damaged` or `unreachable`.
        package var state: String
        /// Whether the member's record equals the leader's.
        package var agrees: Bool
        package var version: String?
        /// Bytes of the value.
        package var size: Int?
        package var deleted: Bool?
        package var hash: String?
    }

    package var key: String
    package var partition: Int
    @OrNull package var leader: String?
    package var replicas: [Replica]
}
