import KVDocuments

/// Problems of the controller's own host, as reported by the process around it.
struct HostProblems {
    private var diskProblem: String?
    private var tokenProblem: String?

    var reasons: [Reason] {
        [diskProblem.map { Reason(.controllerDiskFull, $0) }, tokenProblem.map { Reason(.controllerTokensStale, $0) }]
            .compactMap { $0 }
    }

    mutating func note(tokenError error: String?) {
        tokenProblem = error.map { "The controller cannot reload its tokens, so revoked tokens stay valid: \($0)" }
    }

    mutating func note(diskIsFull isFull: Bool, events: EventRecorder) {
        guard isFull != (diskProblem != nil) else { return }
        if isFull {
            let problem =
                "The controller's disk is full. It is using reserved space to save its state. Free some disk "
                + "space"
            diskProblem = problem
            events.log(.alarmRaised, .warning, problem, code: .controllerDiskFull)
        } else {
            diskProblem = nil
            events.log(.alarmCleared, .info, "The controller's disk has free space again", code: .controllerDiskFull)
        }
    }
}
