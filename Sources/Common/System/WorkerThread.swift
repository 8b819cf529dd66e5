import Glibc
import KVProtocols

/// A dedicated OS thread for blocking calls, such as the journal's. Such calls must not run in Swift's cooperative
/// thread pool, which a blocked `fdatasync` would starve.
///
/// Safe as `@unchecked Sendable`, because `handle` is set before the initializer returns, and cleared only by `join`,
/// which a single thread calls.
package final class WorkerThread: @unchecked Sendable {
    /// The stack size. The Lua interpreter needs a stack this large. The system's default follows `ulimit -s`, and is
    /// only 2 MiB if that limit is unlimited.
    private static let stackBytes = 8 << 20

    private var handle: pthread_t?

    private final class Body {
        let run: @Sendable () -> Void

        init(_ run: @escaping @Sendable () -> Void) { self.run = run }
    }

    /// Starts a thread that calls `run`.
    /// - Parameter name: the name shown in thread lists; at most 15 bytes.
    package init(_ name: StaticString, _ run: @escaping @Sendable () -> Void) throws(StorageError) {
        var attributes = pthread_attr_t()
        let initResult = pthread_attr_init(&attributes)
        guard initResult == 0 else { throw Posix.error("start a thread", path: "", number: initResult) }
        defer { pthread_attr_destroy(&attributes) }
        let stackSizeResult = pthread_attr_setstacksize(&attributes, Self.stackBytes)
        guard stackSizeResult == 0 else {
            throw Posix.error("set a thread's stack size", path: "", number: stackSizeResult)
        }
        let body = Unmanaged.passRetained(
            Body {
                WorkerThread.nameCurrentThread(name)
                run()
            })
        var thread = pthread_t()
        let result = pthread_create(
            &thread, &attributes,
            { argument in
                guard let argument else { return nil }
                Unmanaged<Body>.fromOpaque(argument).takeRetainedValue().run()
                return nil
            }, body.toOpaque())
        guard result == 0 else {
            body.release()
            throw Posix.error("start a thread", path: "", number: result)
        }
        handle = thread
    }

    /// Starts `run` on a thread that is never joined.
    package static func detach(_ name: StaticString, _ run: @escaping @Sendable () -> Void) throws(StorageError) {
        if let handle = try WorkerThread(name, run).handle { pthread_detach(handle) }
    }

    /// Names the calling thread for `top` and debuggers. Failures are ignored, because the name is optional.
    private static func nameCurrentThread(_ name: StaticString) {
        let descriptor = Posix.retrying { Int(open("/proc/thread-self/comm", O_WRONLY | O_CLOEXEC)) }
        guard descriptor >= 0 else { return }
        _ = Posix.retrying { write(Int32(descriptor), name.utf8Start, name.utf8CodeUnitCount) }
        _ = Posix.close(Int32(descriptor))
    }

    /// Waits for the thread to exit. Calling it again is harmless.
    package func join() {
        guard let handle else { return }
        pthread_join(handle, nil)
        self.handle = nil
    }
}
