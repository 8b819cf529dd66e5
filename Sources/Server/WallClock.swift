import KVController

/// The time of day, for logs and for expiry.
package enum WallClock {
    /// ISO 8601 in UTC with milliseconds.
    static func isoTimestamp() -> String {
        ControllerClock.iso8601Text(ofWallMilliseconds: ControllerClock.system.wall())
    }

    /// Milliseconds since the Unix epoch.
    package static func milliseconds() -> UInt64 { Clocks.wallMilliseconds() }
}
