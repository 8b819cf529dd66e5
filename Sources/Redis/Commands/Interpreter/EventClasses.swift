import KVProtocols

/// The classes of keyspace notifications that the setting `notify-keyspace-events` enables. The raw values are stored
/// in the database's root record.
package struct EventClasses: OptionSet, Hashable, Sendable, CustomStringConvertible {
    package static let settingName: String = "notify-keyspace-events"

    static let keyspace: EventClasses = EventClasses(rawValue: 1 << 0)
    static let keyevent: EventClasses = EventClasses(rawValue: 1 << 1)
    static let generic: EventClasses = EventClasses(rawValue: 1 << 2)
    static let string: EventClasses = EventClasses(rawValue: 1 << 3)
    static let list: EventClasses = EventClasses(rawValue: 1 << 4)
    static let set: EventClasses = EventClasses(rawValue: 1 << 5)
    static let hash: EventClasses = EventClasses(rawValue: 1 << 6)
    static let zset: EventClasses = EventClasses(rawValue: 1 << 7)
    static let expired: EventClasses = EventClasses(rawValue: 1 << 8)
    static let stream: EventClasses = EventClasses(rawValue: 1 << 10)
    static let new: EventClasses = EventClasses(rawValue: 1 << 12)
    /// No events of the classes `evicted` and `module` are ever emitted. They are accepted because the letter `A`
    /// includes them.
    private static let evicted: EventClasses = EventClasses(rawValue: 1 << 9)
    private static let module: EventClasses = EventClasses(rawValue: 1 << 11)
    private static let all: EventClasses = [generic, string, list, set, hash, zset, expired, evicted, stream, module]

    /// The letter of each class, in the order in which Redis prints them.
    private static let letters: KeyValuePairs<Unicode.Scalar, EventClasses> = [
        "A": all, "g": generic, "$": string, "l": list, "s": set, "h": hash, "z": zset, "x": expired, "e": evicted,
        "t": stream, "d": module, "n": new, "K": keyspace, "E": keyevent,
    ]

    package let rawValue: UInt16

    package init(rawValue: UInt16) { self.rawValue = rawValue }

    init(of type: ValueType) {
        switch type {
        case .string: self = .string
        case .list: self = .list
        case .set: self = .set
        case .zset: self = .zset
        case .hash: self = .hash
        case .stream: self = .stream
        }
    }

    /// Parses the argument of CONFIG SET.
    package init(parsing text: Bytes) throws(CommandError) {
        let errorPrefix: String = "CONFIG SET failed (possibly related to argument '\(Self.settingName)') - "
        self = []
        guard text.count <= 256 else { throw CommandError(errorPrefix + "the value is longer than 256 bytes") }
        for byte in text {
            guard byte != UInt8(ascii: "m") else {
                throw CommandError(errorPrefix + "key miss events are not supported; remove 'm'")
            }
            guard let letter = Self.letters.first(where: { $0.key == Unicode.Scalar(byte) }) else {
                throw CommandError(errorPrefix + "Invalid event class character. Use 'Ag$lshzxeKEtdn'.")
            }
            formUnion(letter.value)
        }
    }

    package var description: String {
        var (rest, text): (EventClasses, String) = (self, "")
        for (letter, classes) in Self.letters where rest.contains(classes) {
            text.unicodeScalars.append(letter)
            rest.subtract(classes)
        }
        return text
    }

    /// The enabled kinds of notification channels: `keyspace`, `keyevent`, both or neither.
    var channels: EventClasses { intersection([.keyspace, .keyevent]) }
}
