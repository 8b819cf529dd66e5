internal import HTTPTypes
internal import HummingbirdCore
internal import KVHTTP
internal import KVWebUI
internal import NIOCore

/// Serves the files of the web console.
enum ConsoleEndpoint {
    static func respond(_ request: RequestContext) throws -> Response {
        guard let asset = WebUI.asset(path: String(request.path)) else { throw Problem.notFound(path: request.path) }
        try request.requireMethod(.get, .head)
        let compressed = CompressedAssets.body(of: asset, for: request.headers)
        // The compressed representation needs a different ETag.
        let tag = compressed == nil ? asset.etag : asset.etag.dropLast() + "-gzip\""
        var headers: HTTPFields = [.contentType: asset.contentType, .eTag: tag, .vary: "Accept-Encoding"]
        let clientTags = request.headers[.ifNoneMatch] ?? ""
        if clientTags == "*" || clientTags.contains(tag) { return Response(status: .notModified, headers: headers) }
        if compressed != nil { headers[.contentEncoding] = "gzip" }
        return Response(
            status: .ok, headers: headers, body: ResponseBody(byteBuffer: compressed ?? ByteBuffer(bytes: asset.bytes)))
    }
}
