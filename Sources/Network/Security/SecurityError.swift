internal import FoundationEssentials

/// A problem with the security directory. `description` includes the fix.
public struct SecurityError: Error, Hashable, Sendable, CustomStringConvertible {
    public var path: String
    /// What is wrong with the file, phrased to follow its path, such as "is missing".
    public var problem: String

    public init(path: String, _ problem: String) {
        self.path = path
        self.problem = problem
    }

    /// The message. It shows the absolute path, because a wrong working directory is a common reason for a missing
    /// file.
    public var description: String { "\(URL(fileURLWithPath: path).path): \(problem)" }
}
