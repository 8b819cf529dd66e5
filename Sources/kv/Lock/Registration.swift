import KVClient
import KVProtocols
import KVServer

/// The lease of `kv session --keep-running`. It never stops the command, and puts lost keys again instead.
struct Registration: CommandLease {
    let session: StoreSession
    let pairs: [(String, [UInt8])]

    var deadline: ContinuousClock.Instant { .now + .seconds(100 * 365 * 86_400) }
    var renewalOverdueError: StoreError { session.renewalOverdueError }
    var fencing: (token: KVProtocols.Version, owner: String)? { nil }

    func renewUntilLost(onRenewal: @escaping @Sendable () -> Void) async -> StoreError? {
        var failedKinds: Set<StoreError.Kind> = []
        while let lost = await session.waitForLoss() {
            if failedKinds.isEmpty, let first = lost.first {
                Terminal.printError(Terminal.printable("lost \(first.key) (\(first.reason)); registering again"))
            }
            let keys = Set(lost.map { Array($0.key.utf8) })
            do throws(StoreError) {
                try await session.put(pairs: pairs.filter { keys.contains(Array($0.0.utf8)) })
                failedKinds = []
                Output.note("registered again")
            } catch {
                if Task.isCancelled { break }
                if failedKinds.insert(error.kind).inserted {
                    Terminal.printError(Terminal.printable("cannot register: \(error.message); retrying"))
                }
                _ = await RetryBudget.sleepUnlessCancelled(.seconds(1))
            }
        }
        return nil
    }
}
