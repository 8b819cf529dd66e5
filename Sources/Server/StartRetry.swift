import KVProtocols
import Logging

/// Makes startup wait for free space if the disk is full and the data directory's reserved space is used up as well.
/// Waiting is better than exiting, because a restart would not help.
enum StartRetry {
    /// Retries `step` every second while it fails because the disk is full.
    /// - Throws: any other error from `step`; `CancellationError`.
    static func retryWhileDiskIsFull<Result>(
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
