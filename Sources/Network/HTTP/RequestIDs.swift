internal import Synchronization

/// Generates IDs for requests that have none. An ID consists of a random per-process prefix and a counter, and is short
/// enough for a `String` to store without a heap allocation.
final class RequestIDs: Sendable {
    private static let digits: StaticString = "0123456789abcdefghijklmnopqrstuvwxyz"
    private static let prefixLength = 7

    /// The part before the counter.
    private let prefix: [UInt8]
    private let next = Atomic<UInt64>(1)

    init() {
        let letters = (1..<RequestIDs.prefixLength).map { _ in RequestIDs.digits.utf8Start[Int.random(in: 0..<36)] }
        prefix = letters + [UInt8(ascii: "-")]
    }

    func make() -> String {
        let number = next.wrappingAdd(1, ordering: .relaxed).oldValue
        var (length, remaining) = (1, number / 36)
        while remaining > 0 {
            length += 1
            remaining /= 36
        }
        let digits = RequestIDs.digits.utf8Start
        return String(unsafeUninitializedCapacity: RequestIDs.prefixLength + length) { text in
            _ = text.update(fromContentsOf: prefix)
            var remaining = number
            for index in (RequestIDs.prefixLength..<RequestIDs.prefixLength + length).reversed() {
                text[index] = digits[Int(remaining % 36)]
                remaining /= 36
            }
            return RequestIDs.prefixLength + length
        }
    }

    /// Whether the ID has 1 to 64 characters, none of which needs escaping in logs, headers or documents.
    static func isValid(_ text: String) -> Bool {
        guard (1...64).contains(text.utf8.count) else { return false }
        return text.utf8.allSatisfy { byte in
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "_"), UInt8(ascii: "."):
                true
            default: false
            }
        }
    }
}
