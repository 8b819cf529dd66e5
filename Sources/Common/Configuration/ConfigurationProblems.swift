/// One problem in a configuration.
public struct ConfigurationProblem: Hashable, Sendable {
    /// The JSON path of the value, such as `$.nodes[1].backend.type`; empty if the problem concerns no single value.
    public let path: String
    /// The problem and its fix, on one line.
    public let message: String
    /// Where the value came from; `nil` when that is unknown.
    public let origin: Origin?

    init(path: String, message: String, origin: Origin?) {
        self.path = path
        self.message = message
        self.origin = origin
    }
}

/// All problems in a configuration, found in one pass. Never empty.
public struct ConfigurationProblems: Error, Hashable, Sendable, CustomStringConvertible {
    /// The name of the text, usually a file's path.
    public let source: String
    /// The problems in the order found: invalid settings first, then conflicts between settings.
    public let problems: [ConfigurationProblem]

    /// The maximum number of problems that `description` prints.
    public static let printedLimit = 100

    init(source: String, problems: [ConfigurationProblem]) {
        self.source = source
        self.problems = problems
    }

    /// One line for each problem, as compilers print them: `file:line:column: path: message`.
    public var description: String {
        var lines = problems.prefix(ConfigurationProblems.printedLimit).map { problem in
            var parts: [String] = []
            switch problem.origin {
            case .text(let line, let column): parts.append("\(source):\(line):\(column)")
            case .override(let name): parts.append(name)
            case nil: parts.append(source)
            }
            if !problem.path.isEmpty { parts.append(problem.path) }
            parts.append(problem.message)
            return parts.joined(separator: ": ")
        }
        if problems.count > lines.count { lines.append("and \(problems.count - lines.count) more") }
        return lines.joined(separator: "\n")
    }
}

/// Collects problems while a configuration is checked.
struct ProblemLog {
    private(set) var problems: [ConfigurationProblem] = []
    /// The numbers and Booleans that were rejected only because they were written as strings. Holds each parsed value
    /// by its origin, so that `ComposedConfiguration` can convert the strings.
    var quotedValues: [Origin: JSONNode.Value] = [:]

    mutating func report(_ path: String, _ message: String, at origin: Origin?) {
        // A flag or environment variable may set many values, but its problem is reported once.
        if case .override = origin, problems.contains(where: { $0.origin == origin && $0.message == message }) {
            return
        }
        let problem = ConfigurationProblem(path: path, message: message, origin: origin)
        // Every node checks the limits that it inherits.
        if path.hasPrefix("$.cluster.limits."), problems.contains(problem) { return }
        problems.append(problem)
    }

    mutating func report(_ field: Field, _ message: String) {
        report(field.path, message, at: field.origin)
    }

    mutating func add(_ others: [ConfigurationProblem]) {
        problems += others
    }
}
