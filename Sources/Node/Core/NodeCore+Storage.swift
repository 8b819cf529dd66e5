import KVReplication
import KVStorage
import Logging

/// Handles the storage's events.
extension NodeCore {
    func handle(_ event: StorageEvent) {
        storage.handle(event)
        switch event {
        case .durable, .flushed:
            break
        case .failed(let error):
            logger.critical("storage failed: nothing is acknowledged any more", metadata: ["error": "\(error)"])
            failEverything()
        case .journalFull(let error), .flushFailed(let error):
            // The storage retries several times a second, so this is logged once per spell.
            if !isDegradationLogged {
                logger.warning("storage is degraded", metadata: ["error": "\(error)"])
            }
            isDegradationLogged = true
        case .spaceReturned:
            break
        case .damaged(let partition, let key, let error):
            foundDamaged(partition, key, error)
        case .unreadable(let partition, let error):
            foundUnreadable(partition, error)
        case .inconsistent(let partition):
            audit(partition, isUrgent: true)
        case .unverified(let partition):
            audit(partition, isUrgent: false)
        case .damagedState(let partition, let error):
            logger.warning(
                "the stored state of a partition fails verification and is written anew",
                metadata: ["kv.partition": "\(partition)", "error": "\(error)"])
        case .expired(let partition, let keys):
            foundExpired(partition, keys)
        case .scrubbed(let pass):
            finishedScrub(pass)
        }
        if isDegradationLogged, storage.degradation == nil {
            logger.notice("storage writes again")
            isDegradationLogged = false
        }
    }

    /// After a journal failure nothing is acknowledged: the machines are no longer stepped, and everybody who waits is
    /// told.
    private func failEverything() {
        held.removeAll()
        heldHead = 0
        for id in operations.all.keys.sorted() { abandon(id, .failed) }
        operations.forgetWaiting()
    }
}
