public import KVProtocols

/// Operations on keys of one partition that are applied atomically: `then` if every test holds, and `otherwise` if not.
public struct Transaction: Hashable, Sendable {
    public struct Test: Hashable, Sendable {
        public enum Expectation: Hashable, Sendable {
            case value([UInt8])
            case version(Version)
            case present
            case absent
        }

        public var key: Key
        public var expectation: Expectation

        public init(_ key: Key, _ expectation: Expectation) {
            self.key = key
            self.expectation = expectation
        }

        /// Whether the test holds.
        /// - Parameter live: the key's record; `nil` if the key has no value, or an expired one.
        @inlinable public func holds(for live: Record?) -> Bool {
            switch expectation {
            case .value(let value): live?.value == value
            case .version(let version): live?.version == version
            case .present: live != nil
            case .absent: live == nil
            }
        }
    }

    /// The limit for the values that a transaction's gets return, in bytes. A single value may exceed it.
    public static let maximumReadBytes = 4 << 20

    public let tests: [Test]
    /// The operations to apply if every test holds: gets, puts, deletes and increments without conditions. Each key may
    /// have at most one get and one write.
    public let then: [Operation]
    public let otherwise: [Operation]
    /// All keys of the transaction, in ascending order and without duplicates.
    public let keys: [Key]
    /// The keys on which the outcome depends. The rest of `keys` are only overwritten.
    package let inputKeys: [Key]
    /// An optional limit for the values that the gets return, in bytes. It is stricter than `maximumReadBytes` and also
    /// applies to a single value. The sender sets it to the memory that the sender has reserved for the response.
    public var readLimit: UInt32?
    /// Whether the puts only rewrite records from which an application has removed data, so that a full disk may accept
    /// them. This flag is never sent to another node.
    package var putsOnlyRemoveData = false

    public init(tests: [Test], then: [Operation], otherwise: [Operation]) {
        self.tests = tests
        self.then = then
        self.otherwise = otherwise
        var (inputs, overwritten): (Set<Key>, [Key]) = (Set(tests.lazy.map(\.key)), [])
        func classifyKey(_ operation: Operation) {
            if case .put(let key, _, let expiresAt, .none) = operation, expiresAt != Operation.keptExpiry {
                if overwritten.isEmpty { overwritten.reserveCapacity(then.count + otherwise.count) }
                overwritten.append(key)
            } else if let key = operation.key {
                inputs.insert(key)
            }
        }
        for operation in then { classifyKey(operation) }
        for operation in otherwise { classifyKey(operation) }
        inputKeys = inputs.sorted()
        inputs.reserveCapacity(inputs.count + overwritten.count)
        let overwrittenOnly: [Key] = overwritten.filter { inputs.insert($0).inserted }
        keys = overwrittenOnly.isEmpty ? inputKeys : (inputKeys + overwrittenOnly).sorted()
    }

    /// Whether either branch writes.
    @inlinable public var isWrite: Bool { then.contains(where: \.isWrite) || otherwise.contains(where: \.isWrite) }

    /// Whether every write of both branches is a delete.
    @usableFromInline var onlyDeletes: Bool {
        then.allSatisfy { $0.freesSpace || !$0.isWrite } && otherwise.allSatisfy { $0.freesSpace || !$0.isWrite }
    }
}
