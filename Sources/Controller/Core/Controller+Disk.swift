import KVDocuments

extension Controller {
    /// Records why the controller can't reload its token file, for the cluster's health; `nil` when it can.
    public func note(tokenError error: String?) {
        tokenProblem = error.map { "The controller cannot reload its tokens, so revoked tokens stay valid: \($0)" }
    }

    /// Records whether the disk under the controller's folder is full. The state is still stored then, in reserved
    /// space, and people are notified while it lasts.
    public func note(diskIsFull isFull: Bool) {
        guard isFull != (diskProblem != nil) else { return }
        if isFull {
            let problem =
                "The controller's disk is full. It is using reserved space to save its state. Free some disk "
                + "space"
            diskProblem = problem
            log(.alarmRaised, .warning, problem)
        } else {
            diskProblem = nil
            log(.alarmCleared, .info, "The controller's disk has free space again")
        }
    }
}
