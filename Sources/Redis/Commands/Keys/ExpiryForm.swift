/// The four ways in which a command can specify when a key expires.
enum ExpiryForm {
    case seconds
    case milliseconds
    case unixSeconds
    case unixMilliseconds

    /// Returns `nil` if the option is not EX, PX, EXAT or PXAT.
    /// - Parameter option: an option of SET or GETEX, in lower case.
    init?(option: String) {
        switch option {
        case "ex": self = .seconds
        case "px": self = .milliseconds
        case "exat": self = .unixSeconds
        case "pxat": self = .unixMilliseconds
        default: return nil
        }
    }

    private var millisecondsPerUnit: Int64 { self == .seconds || self == .unixSeconds ? 1_000 : 1 }
    private var isRelative: Bool { self == .seconds || self == .milliseconds }

    /// Converts `time` to milliseconds since 1970. A result below 1 becomes 1, because 0 would mean never.
    /// - Parameter arguments: the command's arguments, for the error message.
    func deadline(_ time: Int64, of arguments: [Bytes], now: UInt64) throws -> UInt64 {
        let scaled = time.multipliedReportingOverflow(by: millisecondsPerUnit)
        let sum = scaled.partialValue.addingReportingOverflow(isRelative ? Int64(clamping: now) : 0)
        guard !scaled.overflow, !sum.overflow else { throw Self.invalidTime(in: arguments) }
        return UInt64(max(sum.partialValue, 1))
    }

    /// Parses and converts the expiry argument of SET, SETEX or GETEX. These commands reject a time that is not
    /// positive.
    func deadline(parsingPositive argument: Bytes, of arguments: [Bytes], now: UInt64) throws -> UInt64 {
        let time = try argument.integer()
        guard time > 0 else { throw Self.invalidTime(in: arguments) }
        return try deadline(time, of: arguments, now: now)
    }

    /// Converts an expiry time in milliseconds since 1970 to this form, rounded to the nearest unit. This is the
    /// inverse of `deadline`.
    func time(fromDeadline deadline: UInt64, now: UInt64) -> Int64 {
        let milliseconds = Int64(clamping: isRelative ? deadline - min(now, deadline) : deadline)
        return milliseconds / millisecondsPerUnit
            + (2 * (milliseconds % millisecondsPerUnit) >= millisecondsPerUnit ? 1 : 0)
    }

    private static func invalidTime(in arguments: [Bytes]) -> CommandError {
        CommandError("invalid expire time in '\(arguments[0].keyword)' command")
    }
}
