import FoundationEssentials
import Glibc
import KVClient
import KVProtocols
import KVServer
import KVSystem

/// `kv watch --view`: passes each state of a live view to a file, a command or standard output.
struct ViewWriter: Sendable {
    /// Has the shape of a listing. It omits versions and expiry times, so that a renewal is not a change.
    private struct Document: Encodable {
        struct Item: Encodable {
            let key: String
            let value: String
            let encoding: String?
        }

        let keys: [Item]
    }

    /// How long to wait for the rest of a burst after its first change.
    private static let burstDelay = Duration.milliseconds(200)
    private static let slowCommandSeconds: Int = 10

    private let path: String?
    private let command: EventCommand?
    private let maximumCount: Int
    private let hidesInternalRecords: Bool

    init(path: String?, command: EventCommand?, maximumCount: Int, hidesInternalRecords: Bool) throws(CommandFailure) {
        if let path {
            try OutputLocation.check(path)
            var status = stat()
            if path.isEmpty || path == "-" || lstat(path, &status) == 0 && status.st_mode & S_IFMT != S_IFREG {
                let problem: String = status.st_mode & S_IFMT == S_IFLNK ? "a symbolic link" : "not a regular file"
                throw CommandFailure(
                    .error, "--file \"\(path)\" is \(problem); name a file, or omit --file to print the document")
            }
        }
        self.path = path
        self.command = command
        self.maximumCount = maximumCount
        self.hidesInternalRecords = hidesInternalRecords
    }

    /// Runs until `maximumCount` documents have been delivered, or the view ends with an error.
    /// - Parameter key: the only key to follow; `nil` to follow `prefix`.
    func follow(prefix: String, key: String?, in store: StoreClient) async throws {
        do {
            if let key { return try await store.withView(key: key) { try await follow($0) } }
            try await store.withView(prefix) { try await follow($0) }
        } catch let error as StoreError where error.code == "view_too_large" {
            throw CommandFailure(.error, "the keys and values exceed a view's limit of 64 MiB; use a longer prefix")
        } catch let error as StoreError where error.kind == .unavailable && error.code.isEmpty {
            let cause: Substring = error.message.prefix { $0 != ";" }
            throw CommandFailure(.noQuorum, Terminal.printable("\(cause); check `kv status`, or raise --timeout"))
        }
    }

    private func follow(_ view: LiveView) async throws {
        Output.note("watching")
        var delivered: [UInt8]?
        var count: Int = 0
        for try await _ in view {
            if delivered != nil { try await Task.sleep(for: Self.burstDelay) }
            let document: [UInt8] = try encode(view.snapshot)
            guard document != delivered else { continue }
            delivered = try await deliver(document, orLatestOf: view, isFirst: count == 0)
            count += 1
            if count == maximumCount { return }
        }
    }

    /// Retries with the view's latest state until a delivery succeeds, and returns the document that was delivered.
    private func deliver(_ first: [UInt8], orLatestOf view: LiveView, isFirst: Bool) async throws -> [UInt8] {
        var (document, retry) = (first, DeliveryRetry())
        while let problem = try await attempt(document, isFirst: isFirst && retry.isFirstAttempt) {
            try await retry.wait(after: problem)
            if view.isEnded, let error = view.error { throw error }
            document = try encode(view.snapshot)
        }
        return document
    }

    /// Returns the problem if the attempt should be repeated.
    private func attempt(_ document: [UInt8], isFirst: Bool) async throws -> String? {
        if path == nil, command == nil { Terminal.write(Output.json(document)) }
        if let path {
            do throws(StorageError) {
                try FileReplacement(sharedPath: path, .kept(newMode: 0o600)).commit(document)
            } catch {
                let problem: String = Terminal.printable("cannot write \(path): \(error.message)")
                // A path that has never worked is probably wrong.
                if isFirst { throw CommandFailure(.error, problem) }
                return problem
            }
        }
        guard let command else { return nil }
        let warning = Task {
            guard await RetryBudget.sleepUnlessCancelled(.seconds(Self.slowCommandSeconds)) else { return }
            Terminal.printError(
                "the --exec command has been running for \(Self.slowCommandSeconds) s, and later changes wait for it")
        }
        defer { warning.cancel() }
        let termination: ChildProcess.Termination = try await command.run(input: document)
        return termination == .status(0) ? nil : "the --exec command \(termination)"
    }

    private func encode(_ snapshot: ViewSnapshot) throws -> [UInt8] {
        let entries: [Entry] = snapshot.entries.filter {
            !hidesInternalRecords || !InternalRecordFilter.isInternalRecord($0.key, value: $0.value)
        }
        let items: [Document.Item] = entries.map { entry in
            let text = String(validating: entry.value, as: UTF8.self)
            return Document.Item(
                key: entry.key, value: text ?? Data(entry.value).base64EncodedString(),
                encoding: text == nil ? "base64" : nil)
        }
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        return Array(try encoder.encode(Document(keys: items))) + [UInt8(ascii: "\n")]
    }
}
