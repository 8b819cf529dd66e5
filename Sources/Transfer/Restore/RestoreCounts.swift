import KVProtocols
import KVSystem

/// A count of keys, with the first few as examples.
struct KeySample: CustomStringConvertible {
    var count: Int = 0
    private var examples: [String] = []

    mutating func add(_ key: Key) {
        count += 1
        if examples.count < 10 { examples.append(Terminal.printable(key.description)) }
    }

    mutating func add(_ other: KeySample) {
        count += other.count
        examples = Array((examples + other.examples).prefix(10))
    }

    var description: String { (examples + (count > examples.count ? ["..."] : [])).joined(separator: ", ") }
}

/// The totals of a restore.
public struct RestoreCounts: Sendable {
    /// The number of keys that were created, overwritten or given a new version.
    public internal(set) var written: Int = 0
    /// The number of keys that needed no write.
    public internal(set) var alreadyPresent: Int = 0
    /// The number of keys that are deleted or expired in the snapshot.
    public internal(set) var deletedOrExpired: Int = 0
    /// The number of keys that `RestoreMode.replace` has deleted from the cluster.
    public internal(set) var deleted: Int = 0
    var rejected: Int = 0
    /// The existing keys that were left unchanged although their value or TTL differs from the snapshot.
    var differingKeys = KeySample()
    /// The keys that another client has changed since the plan.
    var concurrentlyChangedKeys = KeySample()
    /// The Redis databases that must not be used in their current state.
    var corruptDatabases: Set<String> = []

    var processedCount: Int { written + alreadyPresent + deletedOrExpired + rejected + differingKeys.count }

    func summary(_ mode: RestoreMode) -> String {
        "\(written) written, " + (mode == .replace ? "\(deleted) deleted" : "\(alreadyPresent) already present")
            + (deletedOrExpired == 0 ? "" : ", \(deletedOrExpired) skipped (deleted or expired)")
            + (rejected == 0 ? "" : ", \(rejected) rejected")
    }

    /// Clears `differingKeys` and `concurrentlyChangedKeys`, so that writes by other clients no longer count as a
    /// failure. Otherwise, the failure message would advise the operator to overwrite those writes.
    /// - Returns: messages that name the affected keys.
    mutating func acceptNewerWrites() -> [String] {
        let samples: [(keys: KeySample, text: String)] = [
            (exchange(&differingKeys, with: KeySample()), "that already had another value or TTL"),
            (exchange(&concurrentlyChangedKeys, with: KeySample()), "that another client changed during the restore"),
        ]
        return samples.filter { $0.keys.count > 0 }.map {
            "kept \(counted($0.keys.count, "key")) \($0.text): \($0.keys)"
        }
    }

    /// Returns the error to exit with, or `nil` if the restore has succeeded.
    /// - Parameter otherProblems: problems that the counts do not show.
    func failure(_ mode: RestoreMode, otherProblems: [String]) -> TransferError? {
        var lines: [String] = []
        if differingKeys.count > 0 {
            lines.append(
                "skipped \(counted(differingKeys.count, "existing key")) with a different value or TTL: \(differingKeys); "
                    + "use --overwrite to replace existing values")
        }
        if concurrentlyChangedKeys.count > 0 {
            lines.append(
                "another client changed \(counted(concurrentlyChangedKeys.count, "key")) during the restore: \(concurrentlyChangedKeys); stop other "
                    + "writers and run it again\(mode == .keep ? " with --overwrite" : "")")
        }
        if rejected > 0 {
            lines.append("\(counted(rejected, "key")) could not be restored; fix the causes above and run it again")
        }
        guard !lines.isEmpty || !otherProblems.isEmpty else { return nil }
        return TransferError(
            lines.isEmpty || rejected > 0 ? .error : .preconditionFailed,
            (lines + otherProblems).joined(separator: "\n"))
    }
}
