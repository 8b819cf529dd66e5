internal import FoundationEssentials
internal import HTTPTypes
internal import HummingbirdCore
internal import KVHTTP
internal import KVProtocols
internal import NIOCore

#if Redis
internal import KVRedisCommands
#endif

/// `POST /redis/describe`: decodes records of Redis databases, so that the console need not know their format. It
/// reads nothing from the cluster; the caller sends the records that its token has allowed it to read.
enum DescribeEndpoint {
    private static let maximumBodyLength = 2 << 20
    private static let maximumRecords = 200

    private struct StoredRecord: Decodable {
        let key: String
        /// The record's value; `nil` for a page of a Redis collection that the caller found not to exist.
        let value: Data?
    }

    private struct Query: Decodable {
        let records: [StoredRecord]
        let pages: [StoredRecord]?
    }

    private struct Description: Encodable {
        let summary: String
        let type: String?
        let count: Int?
        let elements: [[String]]
        /// The key of the collection's next page, which the caller must read and send to get more elements.
        let needs: String?
        let inconsistent: Bool
    }

    static func respond(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.post)
        _ = try QueryParameters(request.query, allowed: [])
        let body = try await request.body.collect(upTo: maximumBodyLength)
        guard let query = try? JSON.decode(Query.self, from: body) else {
            throw Problem.badRequest(
                "malformed_json", #"the body is invalid; send {"records":[{"key":KEY,"value":BASE64}]}"#)
        }
        let storedPages = query.pages ?? []
        guard query.records.count <= (storedPages.isEmpty ? maximumRecords : 1), storedPages.count <= maximumRecords
        else {
            throw Problem.badRequest(
                "bad_parameter", "send at most \(maximumRecords) records, or one with at most \(maximumRecords) pages")
        }
        var pages: [Key: [UInt8]?] = [:]
        for page in storedPages {
            do {
                pages.updateValue(page.value.map(Array.init), forKey: try Key(validating: Array(page.key.utf8)))
            } catch {
                throw Problem.badRequest("bad_key", "\(error)")
            }
        }
        return try JSON.response(["records": query.records.map { describe($0, pages) }])
    }

    private static func describe(_ record: StoredRecord, _ pages: [Key: [UInt8]?]) -> Description? {
        #if Redis
        RecordDescription(key: Array(record.key.utf8), value: Array(record.value ?? Data()), pages: pages).map {
            Description(
                summary: $0.summary, type: $0.type?.name, count: $0.count, elements: $0.elements,
                needs: $0.nextPageKey?.description, inconsistent: $0.isInconsistent)
        }
        #else
        nil
        #endif
    }
}
