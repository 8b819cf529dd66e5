package import KVClient
import KVDocuments
import KVProtocols
package import KVSnapshot

/// The put or delete of one key, with the replaced value saved first.
package struct UndoableWrite {
    package typealias Headers = [(String, String)]

    let recorder: UndoRecorder
    let key: String
    /// The condition that the user has set, if any. It already ensures that only the value that was read is replaced.
    let condition: Headers

    package init(recorder: UndoRecorder, key: String, condition: Headers) {
        self.recorder = recorder
        self.key = key
        self.condition = condition
    }

    /// Returns the write's response, or `nil` if nothing was written because the value could not be saved.
    /// - Parameters:
    ///   - after: describes the new value, given the old one.
    ///   - send: sends the write with these conditions.
    package func run(
        after: (Entry?) -> UndoHead.Written?, send: (Headers) async throws -> ServerResponse
    ) async throws -> ServerResponse? {
        for _ in 0..<UndoRecorder.maximumAttempts {
            let (old, change): (Entry?, UndoChange)
            do {
                try await recorder.context.readClusterTime()
                old = condition.first?.0 == "if-none-match" ? nil : try await recorder.context.get(key)?.entry()
                change = UndoChange(key: try Key(key), before: old.map { .init($0) }, after: after(old))
            } catch {
                try await recorder.giveUp(error)
                return nil
            }
            let changes: [UndoChange] = change.before == nil && change.after == nil ? [] : [change]
            try await recorder.save(changes)
            guard await recorder.isSaving else { return nil }
            let unchanged: Headers = [old.map { ("if-match", "\"\($0.version)\"") } ?? ("if-none-match", "*")]
            var response: ServerResponse?
            _ = try await recorder.perform(changes) {
                do {
                    response = try await send(condition.isEmpty ? unchanged : condition)
                    return true
                } catch let failure as TransferError where failure.code == .preconditionFailed && condition.isEmpty {
                    return false
                }
            }
            guard let response else { continue }
            // The caller reports a response that cannot be parsed.
            let result = try? recorder.context.decode(WriteResultDocument.self, from: response)
            await recorder.readExpiry(of: change.key, version: result?.version)
            return response
        }
        try await recorder.giveUp(UndoRecorder.contention)
        return nil
    }
}
