import FoundationEssentials
import KVEssentials
import NIOCore
import NIOPosix
import NIOSSL

/// Finds out whether a TLS handshake failed because a certificate has expired, which the TLS library does not report.
enum CertificateDates {
    private static let timeout: TimeAmount = .seconds(2)

    /// Returns a message with the cause and the fix, or `nil` if no certificate is known to have expired.
    /// - Parameter caPath: the path of the CA certificates that the client trusts.
    static func expiryMessage(at url: String, caPath: String?) async -> String? {
        // The certificates only add detail to an error that is reported anyway, so failures to read them are ignored.
        let caCertificates: [NIOSSLCertificate] = caPath.flatMap { try? NIOSSLCertificate.fromPEMFile($0) } ?? []
        let server: NIOSSLCertificate? = try? await certificate(at: url)
        return expiryMessage(
            serverExpiry: server?.notValidAfter, caExpiry: caCertificates.map(\.notValidAfter).max(), now: time(nil)
        )
    }

    /// Builds the message from the expiry times, which are in seconds since 1970.
    static func expiryMessage(serverExpiry: Int?, caExpiry: Int?, now: Int) -> String? {
        func date(_ time: Int) -> String { Date(timeIntervalSince1970: Double(time)).ISO8601Format() }
        if let caExpiry, caExpiry <= now {
            return
                "the CA certificate in KV_CA expired at \(date(caExpiry)). Set KV_CA to the cluster's current "
                + "ca.crt, or replace the cluster's CA"
        }
        guard let serverExpiry, serverExpiry <= now else { return nil }
        return "it expired at \(date(serverExpiry)). Renew it with `kv security init`, and copy the new files to the "
            + "server"
    }

    /// Fetches the server's certificate. It aborts the handshake as soon as the certificate arrives, so no request is
    /// sent to a server that is not trusted.
    private static func certificate(at url: String) async throws -> NIOSSLCertificate? {
        guard let parts = URLComponents(string: url), let name = parts.host else { return nil }
        let host: String = name.trimming(where: "[]".contains)
        let serverName: String? = (try? SocketAddress(ipAddress: host, port: 0)) == nil ? host : nil
        var configuration: TLSConfiguration = .makeClientConfiguration()
        configuration.trustRoots = .certificates([])
        let context: NIOSSLContext = try NIOSSLContext(configuration: configuration)
        let (presented, continuation) = AsyncStream.makeStream(of: NIOSSLCertificate.self)
        let channel: any Channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .connectTimeout(timeout)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let handler: NIOSSLClientHandler = try NIOSSLClientHandler(
                        context: context, serverHostname: serverName,
                        customVerificationCallback: { chain, result in
                            if let leaf = chain.first { continuation.yield(leaf) }
                            result.succeed(.failed)
                        })
                    try channel.pipeline.syncOperations.addHandler(handler)
                }
            }
            .connect(host: host, port: parts.port ?? 443).get()
        let timer: Scheduled<Void> = channel.eventLoop.scheduleTask(in: timeout) { continuation.finish() }
        defer {
            timer.cancel()
            channel.close(promise: nil)
        }
        channel.closeFuture.whenComplete { _ in continuation.finish() }
        return await presented.first { _ in true }
    }
}
