internal import HTTPTypes
internal import HummingbirdCore
internal import KVDocuments
internal import KVHTTP
internal import KVLimits
internal import KVProtocols
internal import KVSecurity
internal import KVService

/// `GET /top` of a node: the busiest keys and clients among the requests that this node has received.
struct TopEndpoint {
    let service: KeyService

    func respond(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.get, .head)
        let query = try QueryParameters(request.query, allowed: ["limit", "node"])
        try query.checkNode(service)
        let limit: Int = try query.integer("limit", in: TopDocument.limitRange) ?? TopDocument.defaultLimit
        // Adding up thousands of samples would delay the event loop, which the node's core may share.
        let document: TopDocument = await WorkOffloading.run(bytes: .max) { summary(request.grant, limit: limit) }
        return try JSON.response(document)
    }

    private func summary(_ grant: Grant, limit: Int) -> TopDocument {
        var document = TopDocument(windowSeconds: RequestSampler.windowSeconds)
        let partitionCount: Int? = service.partitionCount
        for (sample, rate) in service.recentOperations(as: grant) {
            func row(_ name: String, kind: String? = nil) -> TopDocument.Row {
                .init(name: name, kind: kind, reads: sample.isWrite ? 0 : rate, writes: sample.isWrite ? rate : 0)
            }
            let name = String(decoding: sample.bytes, as: UTF8.self)
            switch sample.subject {
            case .key: document.keys.append(row(name, kind: "key"))
            case .prefix: document.keys.append(row(name, kind: "prefix"))
            case .redis(let key): document.keys.append(row(String(decoding: key, as: UTF8.self), kind: "redis"))
            }
            if let count = partitionCount,
                sample.subject != .prefix || Slot.partitions(matching: sample.bytes, of: count).count == 1
            {
                document.partitions.append(row(String(Key(unchecked: sample.bytes).partition(of: count).rawValue)))
            }
            if !sample.token.isEmpty { document.tokens.append(row(sample.token)) }
            if !sample.address.isEmpty { document.clients.append(row(Self.host(of: sample.address))) }
            document.nodes.append(row(service.name))
        }
        document.summarize(limit: limit)
        return document
    }

    /// Removes the port, if there is one, from an IPv4 or IPv6 address.
    private static func host(of address: String) -> String {
        if address.hasPrefix("[") { return String(address.dropFirst().prefix { $0 != "]" }) }
        return address.count { $0 == ":" } == 1 ? String(address.prefix { $0 != ":" }) : address
    }
}
