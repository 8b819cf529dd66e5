/// Why the controller rejected a request.
public struct ControllerError: Error, Hashable, Sendable, CustomStringConvertible {
    /// Error codes. They appear in problem documents, so their names are stable.
    public enum Code: String, Hashable, Sendable, CaseIterable {
        /// No node of that name (404).
        case unknownNode = "unknown_node"
        /// The change would leave too few nodes, or conflicts with a change in progress (409).
        case conflict
        /// Retry soon (503): there is no cluster map yet, or two processes claim to be the same node and it is not yet
        /// clear which claim is valid.
        case notReady = "not_ready"
        /// The controller's own state can't be stored or trusted (503); nothing was changed.
        case unavailable
        /// This process is not the active controller (503); nothing was changed.
        case notActive = "not_active"
        /// The change may or may not have been committed (504).
        case outcomeUnknown = "unknown"
        /// The text is not a valid key (400). Nodes use the same code.
        case badKey = "bad_key"
    }

    public var code: Code
    /// A description of the problem and of its fix.
    public var message: String

    public init(_ code: Code, _ message: String) {
        self.code = code
        self.message = message
    }

    public var description: String { "\(code.rawValue): \(message)" }
}
