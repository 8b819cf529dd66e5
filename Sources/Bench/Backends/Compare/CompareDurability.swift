/// Whether a backend keeps acknowledged writes through a power failure. A backend that does not sync wins every write
/// benchmark, so a plugin is ranked only after it has passed a durability check, which simulates power cuts.
package enum CompareDurability: Codable, Hashable, Sendable {
    /// The backend ships with kvstore, and kvstore's tests cover it.
    case builtIn
    /// The backend passed the durability check.
    case passed
    /// The backend declares that it keeps no data on disk.
    case notDurable
    /// The backend failed the durability check. The associated value is the check's message.
    case failed(String)
    /// The check could not run. The associated value is the reason.
    case notChecked(String)

    /// Whether the backend may be ranked and recommended.
    package var isKnownDurable: Bool { self == .builtIn || self == .passed }

    /// The name of this case in the JSON output.
    var status: String {
        switch self {
        case .builtIn: "built_in"
        case .passed: "passed"
        case .notDurable: "not_durable"
        case .failed: "failed"
        case .notChecked: "not_checked"
        }
    }

    /// A clause that explains why the backend is not recommended; `nil` if the backend is eligible.
    var exclusionReason: String? {
        switch self {
        case .builtIn, .passed: nil
        case .notDurable: "it declares that it is not durable"
        case .failed: "it failed the durability check, which simulates power cuts"
        case .notChecked: "the durability check could not run"
        }
    }

    /// The durability check's message, which can contain text from a plugin.
    var detail: String? {
        switch self {
        case .builtIn, .passed, .notDurable: nil
        case .failed(let text), .notChecked(let text): text
        }
    }
}
