/// The permissions of a request's sender.
public struct Grant: Hashable, Sendable {
    /// A permission level. Each level includes the previous levels.
    public enum Rights: String, CaseIterable, Comparable, Codable, Sendable {
        /// Allows reading `/metrics` and `/health`, and gives access to no key.
        case metrics
        /// Also allows reading values, listing and watching keys, and viewing the cluster's state.
        case read
        /// Also allows puts, deletes and increments.
        case write
        /// Also allows draining and removing nodes.
        case admin

        public static func < (one: Rights, other: Rights) -> Bool { one.rank < other.rank }

        private var rank: Int {
            switch self {
            case .metrics: 0
            case .read: 1
            case .write: 2
            case .admin: 3
            }
        }
    }

    /// The cluster processes on whose behalf the sender may act.
    private enum Processes: Hashable {
        case none
        case named([String])
        case all
    }

    /// No key contains the byte 0xFF.
    private static let prefixOfNoKey: [UInt8] = [0xFF]

    /// The name of the token or the process, for display.
    public let name: String
    public let rights: Rights
    /// The prefix of the permitted keys. Empty permits all keys.
    public let prefix: [UInt8]
    private let processes: Processes
    /// Where the request came from, for display: an IP address, possibly with a port; empty if it is unknown. It is not
    /// a permission, so comparisons ignore it.
    package var address: String = ""
    /// Whether the request has asked to write the internal records of Redis databases. This guards against mistakes,
    /// and is not a permission, so comparisons ignore it.
    package var writesInternalRecords: Bool = false

    private init(name: String, rights: Rights, prefix: [UInt8], processes: Processes) {
        self.name = name
        self.rights = rights
        self.prefix = prefix
        self.processes = processes
    }

    /// The grant of a token. With `.metrics`, it covers no key, whatever `prefix` is.
    public init(name: String, rights: Rights, prefix: [UInt8] = []) {
        self.init(
            name: name, rights: rights, prefix: rights == .metrics ? Self.prefixOfNoKey : prefix, processes: .none)
    }

    /// The grant of a cluster process whose certificate has these names. The process may read the cluster's state, and
    /// act as any of `names`, but not as another process.
    public static func process(_ names: [String]) -> Grant {
        Grant(name: names.first ?? "", rights: .read, prefix: [], processes: .named(names))
    }

    /// A grant that covers no key.
    public static let nothing = Grant(name: "", rights: .read, prefix: prefixOfNoKey, processes: .none)

    /// A grant that permits every request, for servers that require no tokens.
    public static let everything = Grant(name: "", rights: .admin, prefix: [], processes: .all)

    public static func == (one: Grant, other: Grant) -> Bool {
        one.name == other.name && one.rights == other.rights && one.prefix == other.prefix
            && one.processes == other.processes
    }

    public func hash(into hasher: inout Hasher) { hasher.combine(name) }

    /// Whether the grant covers the key `bytes`. If `bytes` is a key prefix, whether the grant covers all keys that
    /// begin with it. O(length of `prefix`).
    public func covers(_ bytes: some Sequence<UInt8>) -> Bool {
        prefix.isEmpty || bytes.starts(with: prefix)
    }

    /// Whether the sender is any of the cluster's processes.
    public var isProcess: Bool { processes != .none }

    /// Whether the sender is the cluster process `name`.
    public func isProcess(_ name: String) -> Bool {
        switch processes {
        case .none: false
        case .named(let names): names.contains(name)
        case .all: true
        }
    }
}
