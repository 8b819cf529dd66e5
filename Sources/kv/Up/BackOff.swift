/// The delay before a process is restarted. It doubles each time, and is reset once the process has run for a while.
struct BackOff {
    static let shortest = Duration.milliseconds(250)
    static let longest = Duration.seconds(10)
    /// A process that ran for this long counts as healthy.
    static let healthyUptime = Duration.seconds(30)

    private var next = BackOff.shortest

    /// - Parameter ran: how long the process ran.
    mutating func delay(afterRunning ran: Duration) -> Duration {
        if ran >= BackOff.healthyUptime { next = BackOff.shortest }
        defer { next = min(next * 2, BackOff.longest) }
        return next
    }
}
