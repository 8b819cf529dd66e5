internal import FoundationEssentials

/// A problem with the security directory. `description` includes the fix.
public struct SecurityError: Error, Hashable, Sendable, CustomStringConvertible {
    public var path: String
    /// A clause whose subject is the path.
    public var problem: String

    public init(path: String, _ problem: String) {
        self.path = path
        self.problem = problem
    }

    /// The message. It shows the absolute path, because a wrong working directory is a common reason for a missing
    /// file.
    public var description: String { "\(URL(fileURLWithPath: path).path): \(problem)" }
}
