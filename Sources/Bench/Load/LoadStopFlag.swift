import Synchronization

/// A flag that stops all workers of a load test if writing the initial records has failed, or the test is cancelled.
final class LoadStopFlag: Sendable {
    private let flag = Atomic<Bool>(false)

    var isSet: Bool { flag.load(ordering: .relaxed) }

    func set() { flag.store(true, ordering: .relaxed) }
}
