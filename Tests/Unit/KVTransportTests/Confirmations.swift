import KVProtocols
import KVReplication

@testable import KVTransport
import KVPeers

func confirm(_ round: UInt64) -> PeerMessage {
    .machine(PartitionID(1), Header(epoch: 1, ballot: .zero, purgeEpoch: 0), .confirm(round: round))
}

func rounds(_ batches: [[PeerMessage]]) -> [UInt64] {
    batches.joined().compactMap {
        if case .machine(_, _, .confirm(let round)) = $0 { round } else { nil }
    }
}
