internal import HTTPTypes
internal import KVHTTP
internal import KVNode
internal import KVOperations
internal import KVProtocols
internal import NIOCore

/// Builds the HTTP responses to a request for a single key.
extension KeyRequest {
    /// Converts the outcome of an operation to the client's response.
    /// - Throws: the `Problem` for a failure. It names the leader, if a leader decided the outcome.
    /// - Parameters:
    ///   - path: for a traced write, when each replica stored it, as seen by the leader.
    ///   - node: the node that received the request.
    func prepareResponse(
        of result: OperationResult, to operation: Operation, path: WritePath? = nil, by node: String = ""
    ) throws(Problem) -> PreparedResponse {
        do throws(Problem) {
            if case .conditionFailed(let current?) = result.outcome {
                throw try addingWeakTagHint(StatusMapping.conditionFailed(current), current)
            }
            switch try StatusMapping.success(of: result, to: operation) {
            case .value(let record): return try prepareResponse(of: record, leader: result.leader)
            case .nothingToDelete: return deleteResponse(result.leader)
            case .written(let status, let version, let acks, let required, let value):
                if case .delete = operation { return deleteResponse(result.leader) }
                var response = PreparedResponse(status, version: version, leader: result.leader, contentType: .json)
                response.body = successBody(version, acks: acks, required: required, value: value) { json in
                    if isTraced { json.writeTraceField(path, entryNode: node, leader: result.leader) }
                }
                return response
            }
        } catch {
            throw error.withLeader(result.leader)
        }
    }

    /// The response to a get that found this record.
    /// - Throws: 412 if `If-Match` names another version.
    func prepareResponse(of record: Record, leader: String?) throws(Problem) -> PreparedResponse {
        if let tags = ifMatch, try !EntityTags(tags).matchesStrongly(record.version) {
            throw try addingWeakTagHint(StatusMapping.conditionFailed(record.version), record.version)
        }
        let rawMediaType = "application/octet-stream"
        let isRaw =
            accept.map { $0 != "*/*" && ($0 == rawMediaType || AcceptList($0).explicitlyAccepts(rawMediaType)) }
            ?? false
        var response = PreparedResponse(.ok, version: record.version, leader: leader)
        response.isJSONForm = !isRaw
        response.variesByAccept = true
        if let tags = ifNoneMatch, try EntityTags(tags, only: isRaw ? .raw : .json).matchesWeakly(record.version) {
            response.status = .notModified
            return response
        }
        let value = record.value ?? []
        if isRaw {
            response.contentType = .octetStream
            response.fields = [.attachment]
            if record.expiresAt != 0 {
                response.fields.append(HTTPField(name: .kvExpiresAt, value: String(record.expiresAt)))
            }
            response.body = value
            return response
        }
        var json = JSONWriter(capacity: value.count + key.bytes.count + 128)
        json.beginObject()
        json.name("key")
        json.string(utf8: key.bytes)
        json.record(record, withValue: true)
        json.endObject()
        response.contentType = .json
        response.body = json.finishBytes()
        return response
    }

    /// Adds an explanation to the problem if `If-Match` names the current version only as a weak tag, which never
    /// matches (RFC 9110, 13.1.1). Such a tag comes from a response that a proxy has changed. Without the explanation,
    /// the client would be told that its version does not match, although the current version shown is the same.
    private func addingWeakTagHint(_ problem: Problem, _ version: Version) throws(Problem) -> Problem {
        guard let tags = ifMatch, try EntityTags(tags).matchesOnlyWeakly(version) else { return problem }
        var problem = problem
        problem.detail +=
            "; If-Match specifies it as a weak tag (W/), which never matches. Proxies weaken tags when they compress responses. "
            + "Disable compression for /kv, or send the tag without W/"
        return problem
    }

    private func successBody(
        _ version: Version, acks: Int, required: Int, value: Int64?, addFields: (inout JSONWriter) -> Void
    ) -> [UInt8] {
        var json = JSONWriter(capacity: key.bytes.count + 128)
        json.beginObject()
        json.name("key")
        json.string(utf8: key.bytes)
        json.writeResultFields(version, acks: acks, required: required, value: value)
        addFields(&json)
        json.endObject()
        return json.finishBytes()
    }

    /// The response to a delete: 204 even if the key had no value, because the key is absent afterwards in either case.
    private func deleteResponse(_ leader: String?) -> PreparedResponse { PreparedResponse(.noContent, leader: leader) }
}

extension JSONWriter {
    /// Writes the fields that describe a record. `expires_at` is in milliseconds since 1970.
    mutating func record(_ record: Record, withValue: Bool) {
        if withValue, let value = record.value { self.value(value) }
        name("version")
        string(record.version)
        if record.expiresAt != 0 {
            name("expires_at")
            integer(record.expiresAt)
        }
    }

    /// Writes the `path` field of a traced write: the node that received the request, the leader, and when each replica
    /// stored the write. The times are included only if the node that received the request is the key's leader.
    mutating func writeTraceField(_ path: WritePath?, entryNode: String, leader: String?) {
        name("path")
        beginObject()
        name("asked")
        string(entryNode)
        name("leader")
        string(leader ?? "")
        if let path {
            name("chosen_ms")
            raw(Array(String(path.chosen).utf8))
            name("members")
            beginArray()
            for member in path.members {
                beginObject()
                name("node")
                string(member.node)
                name("on_disk_ms")
                if let time = member.onDisk { raw(Array(String(time).utf8)) } else { null() }
                endObject()
            }
            endArray()
        }
        endObject()
    }

    /// Writes the fields that describe a successful write. `value` is the new value after an increment.
    mutating func writeResultFields(_ version: Version, acks: Int, required: Int, value: Int64?) {
        if let value {
            name("value")
            string(String(value))
        }
        name("version")
        string(version)
        name("acks")
        integer(acks)
        name("required")
        integer(required)
    }
}

extension Problem {
    /// Returns this problem with the name of the leader that decided the request's outcome.
    fileprivate func withLeader(_ leader: String?) -> Problem {
        var problem = self
        problem.leader = leader
        return problem
    }
}
