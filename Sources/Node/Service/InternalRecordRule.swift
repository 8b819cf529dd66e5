internal import KVNode
internal import KVOperations
internal import KVProtocols
internal import KVSecurity

/// Rejects writes to the internal records of Redis databases, unless the request asks for them, as a restore does.
///
/// Most of these records have IDs in their names that no application would choose. An application may well use
/// `{NAME}!root` or the prefix `{NAME}!`, so those are protected only if the database exists, which takes reads.
struct InternalRecordRule: Sendable {
    /// The start of a root record: the envelope, the format and the kind. Its fields follow.
    private static let rootHeader: [UInt8] = [0xFF] + "kvredis".utf8 + [1, 17]

    let node: any NodeService

    /// Rejects a write to a key whose name shows that it is an internal record.
    func checkName(of key: Key, _ grant: Grant) throws(ServiceError) {
        guard let name = RedisRecordName(key.bytes), name.isUnmistakablyInternal, !grant.writesInternalRecords else {
            return
        }
        throw Self.rejection("\"\(key)\" is an internal record", name)
    }

    /// Whether the operation must wait for `checkRoots`.
    func needsRootCheck(_ operation: Operation, _ grant: Grant) -> Bool {
        guard let key = operation.key, key.bytes.first == UInt8(ascii: "{") else { return false }
        return operation.isWrite && !grant.writesInternalRecords && RedisRecordName(key.bytes)?.section == .root
    }

    /// Rejects writes to the root records of existing databases.
    /// - Parameter timeout: in milliseconds, for all reads together.
    func checkRoots(of operations: some Sequence<Operation>, timeout: Int, _ grant: Grant) async throws(ServiceError) {
        var deadline: ContinuousClock.Instant?
        for operation in operations where needsRootCheck(operation, grant) {
            let limit: ContinuousClock.Instant = deadline ?? .now + .milliseconds(timeout)
            deadline = limit
            guard let key = operation.key, let name = RedisRecordName(key.bytes),
                try await exists(name.database, until: limit)
            else { continue }
            throw Self.rejection("\"\(key)\" is an internal record", name)
        }
    }

    /// Runs `checkRoots` in a task, for a request that has passed all other checks.
    /// - Parameter resume: starts the request again, with a grant that skips this rule.
    func checkRoots(
        of operations: [Operation], timeout: Int, _ grant: Grant, onError: @escaping @Sendable (ServiceError) -> Void,
        resume: @escaping @Sendable (Grant) throws(ServiceError) -> Void
    ) {
        Task {
            do throws(ServiceError) {
                try await checkRoots(of: operations, timeout: timeout, grant)
                var checked: Grant = grant
                checked.writesInternalRecords = true
                try resume(checked)
            } catch {
                onError(error)
            }
        }
    }

    /// Rejects the delete of a prefix that selects a database's internal records. A shorter prefix is allowed, because
    /// it also deletes the keys that depend on them.
    func checkDelete(prefix: [UInt8], timeout: Int, _ grant: Grant) async throws(ServiceError) {
        guard !grant.writesInternalRecords, let name = RedisRecordName(prefix), name.selectsInternalRecords,
            try await exists(name.database, until: .now + .milliseconds(timeout))
        else { return }
        throw Self.rejection("the prefix selects internal records", name)
    }

    private func exists(_ database: String, until deadline: ContinuousClock.Instant) async throws(ServiceError) -> Bool
    {
        for section in RedisRecordName.Section.allCases where section != .root {
            if try await hasRecords(Array((database + section.rawValue).utf8), until: deadline) { return true }
        }
        let root = Key(unchecked: Array((database + RedisRecordName.Section.root.rawValue).utf8))
        let timeout: Int = max(1, Int((deadline - .now) / .milliseconds(1)))
        let isRoot: Bool? = await node.read(root, timeout: timeout) { result -> Bool? in
            switch result.outcome {
            case .value(let record):
                return record.value.map { $0.count > Self.rootHeader.count && $0.starts(with: Self.rootHeader) }
                    ?? false
            case .absent: return false
            default: return nil
            }
        }
        guard let isRoot else { throw Self.unavailable }
        return isRoot
    }

    /// Whether the first keys of a section include an internal record.
    private func hasRecords(_ prefix: [UInt8], until deadline: ContinuousClock.Instant) async throws(ServiceError)
        -> Bool
    {
        var request = ListRequest(prefix: prefix, after: nil, limit: 100, values: false, localOnly: false)
        // A full disk must not prevent the delete that frees it.
        request.acceptsUncommitted = true
        while ContinuousClock.now < deadline {
            let page: ListReply = await node.list(request)
            guard page.incomplete.isEmpty || page.isBlockedBySpace else { break }
            guard page.entries.isEmpty, let resumeAfter = page.resumeAfter else {
                return page.entries.contains { RedisRecordName($0.key.bytes)?.isUnmistakablyInternal == true }
            }
            request.after = resumeAfter
        }
        throw Self.unavailable
    }

    private static let unavailable = ServiceError(
        .notReady, "cannot check whether the key belongs to a Redis database: its partition is unavailable; retry later"
    )

    private static func rejection(_ subject: String, _ name: RedisRecordName) -> ServiceError {
        ServiceError(
            .forbidden,
            "\(subject) of a Redis database, which would become corrupt. Use a Redis client, or delete the whole "
                + "database with the prefix \(name.database). A restore or import needs kv 0.7.0 or later. To write "
                + "anyway, add --internal to kv, or send the header X-KV-Internal: true")
    }
}
