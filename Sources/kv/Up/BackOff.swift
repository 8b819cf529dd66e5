/// The delay before a process is restarted. It doubles each time, and is reset once the process has run for a while.
struct BackOff {
    static let minimumDelay = Duration.milliseconds(250)
    static let maximumDelay = Duration.seconds(10)
    /// The uptime after which a process is considered healthy, which resets the delay.
    static let healthyUptime = Duration.seconds(30)

    private var nextDelay = BackOff.minimumDelay

    /// - Parameter uptime: how long the process ran.
    mutating func delay(afterRunning uptime: Duration) -> Duration {
        if uptime >= BackOff.healthyUptime { nextDelay = BackOff.minimumDelay }
        defer { nextDelay = min(nextDelay * 2, BackOff.maximumDelay) }
        return nextDelay
    }
}
