import ArgumentParser
import KVProtocols

/// The unit of a duration that is given as a bare number.
protocol DefaultUnit: Sendable {
    static var microseconds: Double { get }
}

enum Seconds: DefaultUnit { static let microseconds = 1e6 }
enum Milliseconds: DefaultUnit { static let microseconds = 1e3 }

/// A duration such as `500ms`, `1.5s` or `1h30m`, from 0 to about 285 years, rounded to microseconds.
struct DurationArgument<Unit: DefaultUnit>: ExpressibleByArgument, CustomStringConvertible, Sendable {
    private let microseconds: Int
    private var hasUnit: Bool = true
    let description: String

    init(seconds: Int) {
        microseconds = seconds * 1_000_000
        description = "\(seconds)s"
    }

    init?(argument: String) {
        let bare = Double(argument).map { $0 * Unit.microseconds }
        guard let total = bare ?? Quantity.microseconds(argument), total >= 0, total <= 9e15 else { return nil }
        microseconds = Int(total.rounded())
        hasUnit = bare == nil
        description = bare == nil ? argument : argument + (Unit.self == Seconds.self ? "s" : "ms")
    }

    var defaultValueDescription: String { description }
    var seconds: Double { Double(microseconds) / 1e6 }
    /// The duration in milliseconds, rounded up.
    var milliseconds: Int { (microseconds + 999) / 1_000 }

    func wholeSeconds(for option: String) throws -> Int {
        guard microseconds.isMultiple(of: 1_000_000) else {
            throw ValidationError("\(option) must be a whole number of seconds, not \(self)")
        }
        return microseconds / 1_000_000
    }
}

extension DurationArgument<Milliseconds> {
    /// Rejects a small number without a unit, which most users mean as seconds.
    func rejectAmbiguousTimeout() throws {
        guard !hasUnit, seconds < 1 else { return }
        let number: Substring = description.dropLast(2)
        throw ValidationError("--timeout \(number) needs a unit; write \(number)s or \(number)ms")
    }
}

extension ArgumentHelp {
    /// The help of a `DurationArgument<Seconds>`.
    static func duration(_ abstract: String) -> ArgumentHelp {
        ArgumentHelp("\(abstract) For example 30s or 2m; a bare number is in seconds.", valueName: "duration")
    }
}
