import Dispatch
import KVProtocols
import Synchronization

/// The threads that run slow backend reads. They start on first use. `ReadScheduler` bounds the queue.
final class ReaderPool: Sendable {
    struct Completion: Sendable {
        let id: UInt64
        let response: BackendRead.Response
        let nanoseconds: UInt64
    }

    private struct State {
        var queue: [(id: UInt64, read: BackendRead)] = []
        var completed: [Completion] = []
    }

    /// The number of reader threads. The built-in backends serve 16 concurrent reads, so this leaves one for the event
    /// loop and one for the background integrity check (the scrub).
    static let threadCount = 14

    private let backend: any StorageBackend
    private let driver: WorkerDriver
    private let clock: NodeClock
    private let notify: @Sendable () -> Void
    private let state = Mutex(State())
    private let threads = Mutex<[WorkerThread]>([])
    /// The semaphore that is signalled once per queued read. A semaphore wakes one thread, whereas a `Monitor` would
    /// wake them all.
    private let readQueued = DispatchSemaphore(value: 0)

    /// - Parameter notify: called on a reader thread when `takeCompleted` has something to return.
    init(_ backend: any StorageBackend, driver: WorkerDriver, clock: NodeClock, notify: @escaping @Sendable () -> Void)
    {
        self.backend = backend
        self.driver = driver
        self.clock = clock
        self.notify = notify
    }

    /// The number of reads that no thread has taken yet.
    var queuedCount: Int { state.locked { $0.queue.count } }

    /// Starts the threads that are not running yet.
    func start() throws(StorageError) {
        while driver == .threads, threads.locked({ $0.count }) < Self.threadCount {
            let thread = try WorkerThread("kv-reader") { [self] in
                repeat { readQueued.wait() } while runQueuedRead(at: 0)
            }
            threads.locked { $0.append(thread) }
        }
    }

    func submit(_ read: BackendRead, id: UInt64) {
        state.locked { $0.queue.append((id, read)) }
        readQueued.signal()
    }

    /// Runs the queued read at this position. Returns `false` if there is none.
    @discardableResult
    func runQueuedRead(at index: Int) -> Bool {
        guard let job = state.locked({ index < $0.queue.count ? $0.queue.remove(at: index) : nil }) else {
            return false
        }
        let startedAt = clock.monotonicNanoseconds()
        let response = job.read.run(on: backend)
        let completion = Completion(
            id: job.id, response: response, nanoseconds: clock.monotonicNanoseconds() &- startedAt)
        let isFirst = state.locked { state in
            state.completed.append(completion)
            return state.completed.count == 1
        }
        if isFirst { notify() }
        return true
    }

    func takeCompleted() -> [Completion] {
        state.locked { state in
            defer { state.completed = [] }
            return state.completed
        }
    }

    /// Drops queued reads and waits for running ones, so that the backend can be closed.
    func stop() {
        state.locked { $0.queue = [] }
        threads.locked { threads in
            for _ in threads { readQueued.signal() }
            for thread in threads { thread.join() }
            threads = []
        }
    }
}
