// Requests and responses for keys and their values.

/// A key and its properties. Used for the items of a listing, the JSON form of a value, and the changes that a watch
/// reports.
package struct EntryDocument: Codable, Hashable, Sendable {
    package var key: String
    /// The value. Absent when values were not requested, and for a deleted key.
    package var value: String?
    /// `base64` if the value is not valid UTF-8; otherwise absent.
    package var encoding: String?
    package var version: String
    /// The expiry time in milliseconds since 1970; absent if the value does not expire.
    package var expiresAt: UInt64?
    /// The size of the whole value in bytes. Present only in listings that include values.
    package var size: Int?
    /// An ID that all changes of one transaction share. Present only in watches.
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
package struct WriteResultDocument: Codable, Hashable, Sendable {
    package var key: String
    /// The value after an increment; otherwise absent.
    package var value: String?
    package var version: String
    /// The number of replicas that had the write on disk. `required` is the number of replicas that had to have it.
    package var acks: Int
    package var required: Int
    /// A trace of the write. Present only if the client requested it.
    package var path: Path?

    /// A trace of the write through the replicas of its partition.
    package struct Path: Codable, Hashable, Sendable {
        /// The node that received the client's request.
        package var asked: String
        package var leader: String
        /// The time from the write's arrival until it was chosen (committed), in milliseconds. This field and `members`
        /// are present only if the client sent the write directly to the leader.
        package var chosenMs: Double?
        package var members: [Member]?

        private enum CodingKeys: String, CodingKey {
            case asked, leader, members
            case chosenMs = "chosen_ms"
        }
    }

    package struct Member: Codable, Hashable, Sendable {
        package var node: String
        /// The time until the member had the write on disk, in milliseconds; `nil` (null) if the member had not stored
        /// the write yet.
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
    /// The key prefixes that end at the request's delimiter. Each stands for the keys that begin with it, which are not
    /// in `keys`.
    package var prefixes: [String]
    /// The cursor for the next page; `nil` (null) on the last page.
    @OrNull package var nextCursor: String?
    /// The partitions that could not be queried, and whose keys are therefore missing.
    package var incomplete: [Int]
    /// The number of keys that were compared with the parameter `match`.
    package var scanned: Int?

    package init(keys: [EntryDocument], prefixes: [String], nextCursor: String?, incomplete: [Int]) {
        self.keys = keys
        self.prefixes = prefixes
        self.nextCursor = nextCursor
        self.incomplete = incomplete
    }

    private enum CodingKeys: String, CodingKey {
        case keys, prefixes, incomplete, scanned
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
        /// The amount that an increment adds. Defaults to 1.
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

/// The response to `POST /batch`: the result of each operation, in the same order.
package struct BatchResultsDocument: Codable, Hashable, Sendable {
    /// The result of one operation. It has the fields of an entry, a write result or an error, depending on `status`.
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
        /// For a failed write, the number of replicas that are known to have it on disk. A successful write has `acks`
        /// instead.
        package var acked: Int?
        package var outcome: String?
        /// The receipt that the client must send to renew or delete a session. Only in the response to `POST /session`.
        package var receipt: String?

        private enum CodingKeys: String, CodingKey {
            case receipt
            case op, key, status, value, encoding, version, acks, required, type, title, detail, code, acked, outcome
            case expiresAt = "expires_at"
        }
    }

    package var results: [Result]
}

/// `GET /replicas`: the key's record on each replica of its partition.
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
        /// The size of the value in bytes.
        package var size: Int?
        package var deleted: Bool?
        /// The record's checksum, as eight hexadecimal digits.
        package var hash: String?
    }

    package var key: String
    package var partition: Int
    @OrNull package var leader: String?
    package var replicas: [Replica]
}
