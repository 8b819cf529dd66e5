import ArgumentParser
import FoundationEssentials
import KVConfiguration
import KVSecurity

extension Security {
    /// `kv security replace-ca`
    struct ReplaceAuthority: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "replace-ca", abstract: "Replace the CA without restarting the cluster.",
            discussion: """
                Complete each step on all machines before you begin the next one.

                1. Run this command. It adds a new CA to ca.crt and replaces ca.key. Copy ca.crt to every machine \
                and every client.

                2. Run `kv security init --renew`, and copy the new certificates and keys to their machines.

                3. Run this command with --finish, and copy ca.crt again. The processes then reject the old \
                certificates, and close the connections that may have used them.
                """)

        /// The options that locate the directory with the certificates.
        @OptionGroup var place: DirectoryOptions
        @Flag(help: "Remove all CAs but the newest from ca.crt.") var finish = false

        func run() async throws {
            let (cluster, directory) = try place.load()
            guard finish else {
                try await directory.addSigningCA(cluster: cluster.name)
                return Output.note(
                    """
                    added a new CA to \(directory.path)/ca.crt. Copy this file to every machine and every client, and \
                    only then run `kv security init --renew`
                    """)
            }
            try await directory.removeOldCAs(processNames: try directory.processes(of: cluster).map(\.name))
            Output.note(
                "\(directory.path)/ca.crt contains only the new CA. Copy this file to every machine and every client")
        }
    }
}

extension SecurityDirectory {
    /// Warns if the CA expires before a new certificate would.
    /// - Throws: if the CA has expired, because no process would accept the certificate.
    func checkCAExpiry() throws {
        let (expiresAt, now) = (try caExpiry(), Date())
        let (day, advice) = (expiresAt.ISO8601Format().prefix(10), "replace it with `kv security replace-ca`")
        guard expiresAt > now else {
            throw CommandFailure(.error, "the CA in \(path)/ca.crt expired on \(day); \(advice)")
        }
        guard expiresAt < now + SecurityDirectory.certificateLifetime else { return }
        Output.note("warning: the CA expires on \(day), and all its certificates with it; \(advice)")
    }
}
