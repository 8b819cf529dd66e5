internal import FoundationEssentials
import Glibc
import KVEssentials
import KVProtocols
import Subprocess
import SystemPackage

/// Issues certificates by running the `openssl` command. File names are relative to `directory`.
struct OpenSSL {
    /// A certificate to issue, with a new key.
    struct CertificateSpec {
        /// The lines of the subject, such as `CN = worker1`.
        let subject: [String]
        /// The lines of the X.509 extensions.
        let extensions: [String]
        /// The validity period, in seconds since 1970.
        let validity: ClosedRange<Int>
    }

    private static let newKeyArguments = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"]

    let directory: String

    /// Writes `STEM.key` and `STEM.crt`. Existing files change only after the new pair has been issued and checked.
    /// - Parameter isSelfSigned: if `false`, the first CA in `ca.crt` signs the certificate, with `ca.key`.
    func issue(_ spec: CertificateSpec, as stem: String, isSelfSigned: Bool) async throws(SecurityError) {
        let scratch = ".openssl-\(UInt64.random(in: .min ... .max))"
        let files = SecurityDirectory(path: "\(directory)/\(scratch)")
        try files.create()
        // Only the owner can open the scratch directory, so a failure to remove it is harmless.
        defer { try? FileManager.default.removeItem(atPath: files.path) }
        try files.write("", to: "index")
        try files.write(Self.configuration(for: spec, in: scratch), to: "config")
        let (common, request) = (["-config", "\(scratch)/config"], "\(scratch)/request")
        let (key, certificate) = ("\(scratch)/new.key", "\(scratch)/new.crt")
        try await runChecked(["req", "-new"] + common + Self.newKeyArguments + ["-keyout", key, "-out", request])
        if !isSelfSigned { try SecurityDirectory(path: directory).requireUsableCAKey() }
        let signer = isSelfSigned ? ["-selfsign", "-keyfile", key] : ["-cert", "ca.crt", "-keyfile", "ca.key"]
        // Sign with `openssl ca`, because before OpenSSL 3.4 no other subcommand can set the start date.
        let dates = [
            "-startdate", Self.date(spec.validity.lowerBound), "-enddate", Self.date(spec.validity.upperBound),
        ]
        try await runChecked(
            ["ca", "-batch", "-notext"] + common + signer + dates + ["-in", request, "-out", certificate])
        if isSelfSigned {
            // A CA certificate cannot serve TLS, and signing it has already proven its key.
            _ = try ClusterCertificates.loadCertificates("\(directory)/\(certificate)")
        } else if try !files.keyFitsCertificate(of: "new") {
            throw SecurityError(path: directory, "openssl issued an unusable certificate; check the free disk space")
        }
        try SecretFile.overwrite([
            ("\(directory)/\(stem).key", try files.read("new.key"), 0o600),
            ("\(directory)/\(stem).crt", try files.read("new.crt"), 0o644),
        ])
    }

    private static func date(_ seconds: Int) -> String {
        Date(timeIntervalSince1970: TimeInterval(seconds)).ISO8601Format().filter(\.isNumber) + "Z"
    }

    private static func configuration(for spec: CertificateSpec, in scratch: String) -> String {
        """
        [req]
        distinguished_name = subject
        prompt = no
        [subject]
        \(spec.subject.joined(separator: "\n"))
        [ca]
        default_ca = signer
        [signer]
        database = \(scratch)/index
        new_certs_dir = \(scratch)
        rand_serial = yes
        default_md = sha256
        policy = fields
        x509_extensions = extensions
        [fields]
        commonName = supplied
        organizationalUnitName = optional
        [extensions]
        subjectKeyIdentifier = hash
        \(spec.extensions.joined(separator: "\n"))

        """
    }

    /// Runs `openssl`, and throws if it fails.
    func runChecked(_ arguments: [String]) async throws(SecurityError) {
        let (status, output) = try await run(arguments)
        guard status.isSuccess else {
            throw SecurityError(path: directory, "openssl \(arguments[0]) failed:\n\(output)")
        }
    }

    func succeeds(_ arguments: [String]) async throws(SecurityError) -> Bool {
        try await run(arguments).status.isSuccess
    }

    /// - Returns: the exit status and the standard error.
    private func run(_ arguments: [String]) async throws(SecurityError) -> (status: TerminationStatus, output: String) {
        do {
            let result = try await Subprocess.run(
                .name("openssl"), arguments: Arguments(arguments), workingDirectory: FilePath(directory),
                output: .discarded, error: .bytes(limit: 1 << 20))
            return (result.terminationStatus, String(decoding: result.standardError, as: UTF8.self))
        } catch let error as SubprocessError where error.code == .executableNotFound {
            throw SecurityError(
                path: directory,
                "cannot create certificates because openssl was not found; install it (apt-get install openssl)")
        } catch {
            throw SecurityError(path: directory, "cannot run openssl in this directory: \(error)")
        }
    }
}
