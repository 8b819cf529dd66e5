import KVProtocols
import KVReplication

/// Formats messages and changes as text, for the trace of a failed run and for transcripts.
enum TraceFormat {
    static func text(_ message: Message) -> String {
        switch message {
        case .preVote(let membership, let isForced): "preVote(epoch \(membership.epoch)\(isForced ? ", polite" : ""))"
        case .preVoteGranted: "preVoteGranted"
        case .prepare(let membership, let isForced): "prepare(epoch \(membership.epoch)\(isForced ? ", polite" : ""))"
        case .promised(_, let register): "promised\(register.value.map { ", register \(text($0))" } ?? "")"
        case .accept(let key, let record): "accept(\(key) = \(text(record)))"
        case .register(let register): "register(\(text(register)))"
        case .apply(let sequences, _): "apply(\(sequences))"
        case .applied(let sequences): "applied(\(sequences))"
        case .accepted(let sequence): "accepted(\(sequence))"
        case .copy(let key, let record): "copy(\(key) = \(text(record)))"
        case .copied(let key, let version): "copied(\(key) \(version))"
        case .copyAll(let round, let records):
            "copyAll(\(round), \(records.map { "\($0.key) = \(text($0.record))" }.joined(separator: ", ")))"
        case .copiedAll(let round): "copiedAll(\(round))"
        case .confirm(let round): "confirm(\(round))"
        case .confirmed(let round): "confirmed(\(round))"
        case .verify(let round, let claim): "verify(\(round), \(claim.keys))"
        case .verified(let round): "verified(\(round))"
        case .query(let round, let key): "query(\(round), \(key))"
        case .queryResult(let round, let key, let record): "known(\(round), \(key) = \(record.map(text) ?? "nothing"))"
        case .digest(let round): "digest(\(round))"
        case .digested(let round, _): "digested(\(round))"
        case .walk(let round, let buckets, let after):
            "walk(\(round), \(buckets.nonzeroBitCount) of \(PartitionDigest.bucketCount) buckets "
                + "\(after.map { "after \($0)" } ?? "from the start"))"
        case .walked(let round, let page):
            "walked(\(round), "
                + (page.entries.isEmpty
                    ? "nothing" : page.entries.map { "\($0.key) \($0.version)" }.joined(separator: ", "))
                + "\(page.next.map { " up to \($0)" } ?? ", the end"))"
        case .tombstone(let key, let version): "tombstone?(\(key) \(version))"
        case .tombstoneHeld(let key, let version, let holds): "tombstoneHeld(\(key) \(version) \(holds))"
        case .purge(let key, let version): "purge(\(key) \(version))"
        case .recentVersions(let round, let buckets, let asPromised, let keys):
            "recentVersions(\(round), \(buckets.nonzeroBitCount) of \(PartitionDigest.bucketCount) buckets and \(keys)"
                + "\(asPromised ? ", as promised" : ""))"
        case .recentVersionsFound(let round, let response):
            "recentVersionsFound(\(round), "
                + (response?.entries.map { "\($0.key) \($0.version?.description ?? "nothing")" }.joined(separator: ", ")
                    ?? "forgotten") + ")"
        case .predecessor(let followed, let history): "followed \(followed)\(history == nil ? "" : ", with its log")"
        case .leadershipRequest: "wish to lead"
        case .handOver: "hand over"
        case .resigned: "resigned"
        case .install(let membership): "install(\(text(membership)))"
        case .rejected(let why):
            "rejected(\(why.reason), promised \(why.promised), epoch \(why.epoch), purge epoch \(why.purgeEpoch))"
        }
    }

    static func text(_ register: Register) -> String {
        let entries = register.entries.map { entry in
            let expected = entry.expected.map { "\($0.key)@\($0.version)" }.joined(separator: " ")
            return "if \(expected) write "
                + entry.writes.map { "\($0.key) = \(text($0.record))" }.joined(separator: " ")
        }
        return "@\(register.version) [\(entries.joined(separator: "; "))]"
    }

    static func text(_ header: Header) -> String { "[e\(header.epoch) b\(header.ballot) p\(header.purgeEpoch)]" }

    static func text(_ record: Record) -> String {
        let value = record.value.map { String(decoding: $0, as: UTF8.self) } ?? "tombstone"
        return "\(value) @\(record.version)\(record.expiresAt == 0 ? "" : " until \(record.expiresAt)")"
    }

    static func text(_ membership: Membership) -> String {
        let members = membership.members.map(\.description).joined(separator: ",")
        let previous = membership.previous.map { " from " + $0.map(\.description).joined(separator: ",") } ?? ""
        return "epoch \(membership.epoch): \(members)\(previous)"
    }

    static func text(_ operation: Operation) -> String {
        switch operation {
        case .get(let key): "get \(key)"
        case .put(let key, let value, let expiresAt, let condition):
            "put \(key) = \(String(decoding: value, as: UTF8.self))"
                + (expiresAt == 0 ? "" : " until \(expiresAt)") + text(condition)
        case .delete(let key, let condition): "delete \(key)" + text(condition)
        case .increment(let key, let amount, _): "increment \(key) by \(amount)"
        case .transaction(let transaction):
            "transaction if \(transaction.tests.map { "\($0.key) \($0.expectation)" }) then \(transaction.then.map(text)) "
                + "else \(transaction.otherwise.map(text))"
        case .barrier: "barrier"
        }
    }

    static func text(_ condition: Condition) -> String {
        switch condition {
        case .none: ""
        case .present: " if present"
        case .absent: " if absent"
        case .renewal(let version): " renewing \(version)"
        case .version(let versions): " if version " + versions.map(\.description).joined(separator: " or ")
        }
    }

    static func text(_ outcome: Outcome) -> String {
        switch outcome {
        case .value(let record): "value \(text(record))"
        case .absent: "absent"
        case .barrierPassed: "passed"
        case .written(let version, let acks, let required, let value):
            "written @\(version) on \(acks)/\(required)\(value.map { " = \($0)" } ?? "")"
        case .transacted(let holds, let outcomes): "\(holds ? "then" : "else") \(outcomes.map(text))"
        case .conditionFailed(let current): "condition failed, current \(current?.description ?? "none")"
        case .notANumber(let current): "not a number @\(current)"
        case .rejected(let why): "refused: \(why)"
        case .unknown(let acked, let required): "unknown, \(acked)/\(required)"
        }
    }

    static func text(_ change: SimulatedStore.Change) -> String {
        switch change {
        case .put(let key, let record): "put \(key) = \(text(record))"
        case .purge(let key): "purge \(key)"
        case .save(let state): "save b\(state.promised) p\(state.purgeEpoch) \(text(state.membership))"
        case .register(let register): "register \(text(register))"
        case .quarantine(let version): version == nil ? "the end of its quarantine" : "its quarantine"
        case .wipe: "wipe"
        }
    }
}
