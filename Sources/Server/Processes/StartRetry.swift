import KVProtocols
import Logging

/// A start on a full disk, with the folder's reserve used up as well, waits for free space, because a restart could do
/// no better.
enum StartRetry {
    /// Retries `step` every second while it throws that the disk is full.
    /// - Throws: any other error of `step`; `CancellationError`.
    static func whileFull<Result>(
        _ logger: Logger, onWait: (StorageError) -> Void = { _ in }, _ step: () async throws -> Result
    ) async throws -> Result {
        var isWaiting = false
        while true {
            do {
                let result = try await step()
                if isWaiting { logger.notice("disk space available, resuming startup") }
                return result
            } catch let error as StorageError where error.code == .full {
                if !isWaiting {
                    logger.warning("disk full: startup paused until space is freed", metadata: ["error": "\(error)"])
                    onWait(error)
                }
                isWaiting = true
            }
            try await Task.sleep(for: .seconds(1))
        }
    }
}
