import FoundationEssentials
import KVSystem

/// The controller's source of time; tests pass their own.
public struct ControllerClock: Sendable {
    /// Milliseconds since an arbitrary fixed time. Never decreases.
    public var monotonic: @Sendable () -> Int
    /// Milliseconds since 1970, for human-readable times.
    public var wall: @Sendable () -> Int

    public init(monotonic: @escaping @Sendable () -> Int, wall: @escaping @Sendable () -> Int) {
        self.monotonic = monotonic
        self.wall = wall
    }

    /// The clocks of the operating system.
    public static let system = ControllerClock(
        monotonic: { Int(Clocks.monotonicMilliseconds()) },
        wall: { Int(Clocks.wallMilliseconds()) })

    /// Formats a time like `2026-01-31T12:34:56.789Z`. The year has four digits up to 9999.
    package static func iso8601Text(ofWallMilliseconds milliseconds: Int) -> String {
        let (seconds, fraction) = max(0, milliseconds).quotientAndRemainder(dividingBy: 1000)
        // The fraction is formatted separately because a floating-point date can be off by a millisecond.
        let date = Date(timeIntervalSince1970: Double(seconds)).ISO8601Format()
        return "\(date.dropLast()).\(String(1000 + fraction).dropFirst())Z"
    }
}
