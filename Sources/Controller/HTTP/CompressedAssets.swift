internal import HTTPTypes
internal import KVHTTP
internal import KVWebUI
internal import NIOCore
internal import NIOEmbedded
internal import NIOHTTP1
internal import NIOHTTPCompression

/// The console's files, compressed with gzip to a third of their size. They are compressed once, on the first request.
enum CompressedAssets {
    /// The compressed bodies by ETag. A file that cannot be compressed has no entry, and is sent uncompressed.
    private static let bodies: [String: ByteBuffer] = {
        let bodies = WebUI.assets.map { asset in
            do { return (asset.etag, try compress(asset.bytes)) } catch { return (asset.etag, ByteBuffer()) }
        }
        return Dictionary(bodies) { first, _ in first }.filter { $0.value.readableBytes > 0 }
    }()

    /// The compressed body; `nil` if the client does not accept gzip.
    static func body(of asset: WebUI.Asset, for headers: HTTPFields) -> ByteBuffer? {
        AcceptList(headers[.acceptEncoding]).prefersGzip ? bodies[asset.etag] : nil
    }

    /// Compresses the bytes with `HTTPResponseCompressor` in an in-memory channel.
    private static func compress(_ bytes: [UInt8]) throws -> ByteBuffer {
        let channel = EmbeddedChannel(handler: HTTPResponseCompressor())
        let request = HTTPRequestHead(version: .http1_1, method: .GET, uri: "/", headers: ["Accept-Encoding": "gzip"])
        try channel.writeInbound(HTTPServerRequestPart.head(request))
        for part: HTTPServerResponsePart in [
            .head(HTTPResponseHead(version: .http1_1, status: .ok)), .body(.byteBuffer(ByteBuffer(bytes: bytes))),
            .end(nil),
        ] {
            try channel.writeOutbound(part)
        }
        var compressed = ByteBuffer()
        while let part = try channel.readOutbound(as: HTTPServerResponsePart.self) {
            if case .body(.byteBuffer(var piece)) = part { compressed.writeBuffer(&piece) }
        }
        _ = try channel.finish()
        return compressed
    }
}
