import KVConfiguration
import KVNode
import KVStorage
import Logging

extension NodeProcess {
    /// Serves until the process is told to stop. If the controller has given the node's place to a new member, or the
    /// node's data is damaged and the others have everything, it continues as a new member in an emptied folder: the
    /// old content is set aside and stays until a person removes it.
    /// - Throws: the errors of `serve` and of setting the content aside.
    package func run(stopOnEndOfInput: Bool) async throws {
        while true {
            do {
                return try await serve(stopOnEndOfInput: stopOnEndOfInput)
            } catch let end as NodeSucceeded {
                let aside = try replacement(security).setup.setAside()
                logger.warning(
                    """
                    rejoining as a new node and resyncing from the other replicas; delete the old data when the \
                    cluster is healthy
                    """,
                    metadata: ["kv.node": "\(configuration.name)", "reason": "\(end.reason)", "folder": "\(aside)"])
            } catch let damage as DamagedData {
                try await CorruptionRecovery(replacement(security)).giveUp(damage)
            } catch let rebuild as CorruptionRecovery.Rebuild {
                try CorruptionRecovery(replacement(security)).quarantine.moveData(reason: rebuild.reason)
            }
        }
    }
}
