import FoundationEssentials
import KVClient
import KVEssentials
import KVHTTP
import KVSecurity

/// The credentials that commands use, and the CAs that they trust.
enum ClientSecurity {
    /// Tokens are not accepted as arguments, because other users of the machine can see arguments.
    static let environmentToken: String? = variable("KV_TOKEN")

    /// The transport with the credentials from `KV_CA` and `KV_TOKEN`.
    static let transportFromEnvironment: Result<Transport, CommandFailure> = transport(token: environmentToken)

    /// Returns a transport that sends `token`, and trusts `KV_CA`.
    static func transport(token: String?) -> Result<Transport, CommandFailure> {
        do throws(StoreError) {
            return .success(Transport(try Access(token: token, authority: variable("KV_CA")), isTracingEnabled: false))
        } catch {
            return .failure(CommandFailure(.error, error.message))
        }
    }

    /// A secret from a file often ends with the file's newline.
    private static func variable(_ name: String) -> String? {
        TargetOptions.environmentVariable(name).map { $0.trimming(where: \.isNewline) }.flatMap {
            $0.isEmpty ? nil : $0
        }
    }

    /// Returns the transport for a process that belongs to `cluster`. It uses the cluster's certificates and no token.
    static func transport(forProcessIn cluster: ServerSecurity) -> Transport {
        Transport(Access(tlsSettings: cluster.certificates?.client, token: nil))
    }
}
