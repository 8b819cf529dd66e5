import FoundationEssentials
import KVClient
import KVEssentials
import KVHTTP
import KVSecurity

/// The credentials that commands use, and the CAs that they trust.
enum ClientSecurity {
    /// The transport with the credentials from `KV_CA` and `KV_TOKEN`. Tokens are not accepted as arguments, because
    /// other users of the machine can see arguments.
    static let transportFromEnvironment = Result<Transport, CommandFailure> { () throws(CommandFailure) in
        // A secret from a file often ends with the file's newline.
        func value(_ name: String) -> String? {
            TargetOptions.environmentVariable(name).map { $0.trimming(where: \.isNewline) }.flatMap {
                $0.isEmpty ? nil : $0
            }
        }
        do throws(StoreError) {
            return Transport(try Access(token: value("KV_TOKEN"), authority: value("KV_CA")), isTracingEnabled: false)
        } catch {
            throw CommandFailure(.error, error.message)
        }
    }

    /// Returns the transport for a process that belongs to `cluster`. It uses the cluster's certificates and no token.
    static func transport(forProcessIn cluster: ServerSecurity) -> Transport {
        Transport(Access(tlsSettings: cluster.certificates?.client, token: nil))
    }
}
