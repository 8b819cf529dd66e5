import Glibc
import KVBackendBench
import KVBackends
import KVConformance
import KVProtocols

/// Runs the conformance suite's power-cut case on a plugin. The check loads the plugin, so it may run only in a
/// `CompareWorker` child process.
enum DurabilityCheck {
    /// The timeout of the check. If the plugin hangs for this long, SIGALRM terminates the process.
    static let timeoutSeconds: UInt32 = 600

    /// Runs the check on `candidate`.
    /// - Parameter directory: an existing directory on the disk to test.
    static func run(_ candidate: CompareCandidate, in directory: String) throws -> CompareDurability {
        alarm(timeoutSeconds)
        let factory = try BackendRegistry.factory(type: candidate.type)
        var options = candidate.options
        options[BackendFactory.libraryOption] = candidate.library.map(OptionValue.string)
        guard try factory.describe(options).durable != false else { return .notDurable }
        let suite = ConformanceSuite(
            confined(factory, to: directory), options: options, temporaryFolder: directory, worker: .thisProgram)
        let test = ConformanceSuite.powerCutCase
        do throws(ConformanceFailure) {
            switch try suite.run(test) {
            case .passed: return .passed
            case .skipped(let reason): return .notChecked(reason)
            }
        } catch {
            return .failed(String(error.message.trimmingPrefix("\(factory.type): \(test.name): ")))
        }
    }

    /// Wraps the factory so that it opens only paths in `directory`. The suite prefers /dev/shm for a backend that can
    /// open there, but a crash or Ctrl-C would leave those files behind.
    private static func confined(_ factory: BackendFactory, to directory: String) -> BackendFactory {
        BackendFactory(type: factory.type, summary: factory.summary) { context throws(StorageError) in
            guard context.path.hasPrefix(directory) else {
                throw StorageError(.unsupported, "the path is outside the comparison's directory", path: context.path)
            }
            return try factory.open(context)
        }
    }
}
