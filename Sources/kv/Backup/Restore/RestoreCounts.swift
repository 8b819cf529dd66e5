import KVProtocols
import KVServer

/// A count of keys, with the first few as examples.
struct KeySample: CustomStringConvertible {
    var count: Int = 0
    private var examples: [String] = []

    mutating func add(_ key: Key) {
        count += 1
        if examples.count < 10 { examples.append(Terminal.printable(key.description)) }
    }

    var description: String { (examples + (count > examples.count ? ["..."] : [])).joined(separator: ", ") }
}

/// The totals of a restore.
struct RestoreCounts {
    var written: Int = 0
    var present: Int = 0
    /// The number of keys that are deleted or expired in the snapshot.
    var deletedOrExpired: Int = 0
    var deleted: Int = 0
    var rejected: Int = 0
    /// The number of keys whose TTL was shortened to the limit of an older cluster.
    var shortened: Int = 0
    /// The existing keys that were kept.
    var different = KeySample()
    /// The keys that did not match the snapshot when they were read back.
    var changed = KeySample()
    /// The Redis databases that must not be used in their current state.
    var corrupt: Set<String> = []

    var all: Int { written + present + deletedOrExpired + rejected + different.count }

    func summary(_ mode: RestoreMode) -> String {
        "\(written) written, " + (mode == .replace ? "\(deleted) deleted" : "\(present) already present")
            + (deletedOrExpired == 0 ? "" : ", \(deletedOrExpired) skipped (deleted or expired)")
            + (rejected == 0 ? "" : ", \(rejected) rejected")
    }

    /// Stops treating writes by other clients as a failure, by clearing `different` and `changed`. The failure message
    /// would advise the operator to overwrite those writes.
    /// - Returns: messages that name the affected keys.
    mutating func acceptNewerWrites() -> [String] {
        let samples: [(keys: KeySample, text: String)] = [
            (exchange(&different, with: KeySample()), "that already had another value or TTL"),
            (exchange(&changed, with: KeySample()), "that another client changed during the restore"),
        ]
        return samples.filter { $0.keys.count > 0 }.map {
            "kept \(counted($0.keys.count, "key")) \($0.text): \($0.keys)"
        }
    }

    /// Returns the error to exit with, or `nil` if the restore has succeeded.
    /// - Parameter others: problems that the counts do not show.
    func failure(_ mode: RestoreMode, others: [String]) -> CommandFailure? {
        var lines: [String] = []
        if different.count > 0 {
            let remedy: String =
                mode == .keep
                ? "use --overwrite to replace existing values"
                : "another client changed them during the restore; run it again to replace them"
            lines.append(
                "skipped \(counted(different.count, "existing key")) with a different value or TTL: \(different); "
                    + remedy)
        }
        if changed.count > 0 {
            lines.append(
                "another client changed \(counted(changed.count, "key")) during the restore: \(changed); stop other "
                    + "writers and run it again\(mode == .keep ? " with --overwrite" : "")")
        }
        if rejected > 0 {
            lines.append("\(counted(rejected, "key")) could not be restored; fix the causes above and run it again")
        }
        guard !lines.isEmpty || !others.isEmpty else { return nil }
        return CommandFailure(
            lines.isEmpty || rejected > 0 ? .error : .preconditionFailed, (lines + others).joined(separator: "\n"))
    }
}
