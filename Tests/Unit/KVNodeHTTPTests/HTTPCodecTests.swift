import NIOCore
import NIOHTTP1
import Testing

@testable import KVHTTP

@Suite struct HTTPCodecTests {
    @Test(arguments: [true, false]) func `a pipeline without parser or encoder is rejected`(_ hasParser: Bool) {
        let error = #expect(throws: HTTPCodec.Unsupported.self) {
            try HTTPCodec.verify { channel in
                let handler: any ChannelHandler =
                    hasParser ? ByteToMessageHandler(HTTPRequestDecoder()) : HTTPResponseEncoder()
                return channel.eventLoop.makeCompletedFuture { try channel.pipeline.syncOperations.addHandler(handler) }
            }
        }
        #expect(error?.cause as? ChannelPipelineError == .notFound)
    }
}
