import KVProtocols
import KVReplication

@testable import KVNode
@testable import KVSimulator
@testable import KVStorage

/// Many keys expire together, and a listing follows immediately.
enum ExpiredListingChecks {
    static var all: [Check] { [Check("listed-as-expired", omittedKeysAreGoneFromAQuorum)] }

    private static func omittedKeysAreGoneFromAQuorum() throws {
        for seed in 0..<10 {
            let kind = ListingProbe.Kind.allCases[seed % ListingProbe.Kind.allCases.count]
            let time = try SimulatedCluster.run(seed: UInt64(seed), profile: .crashes) {
                try listAtExpiry(kind, with: ListingProbe($0))
            }
            try expect(time.violations.isEmpty, "seed \(seed): \(time.violations)")
        }
    }

    private static func listAtExpiry(_ kind: ListingProbe.Kind, with probe: ListingProbe) throws {
        let time = probe.time
        let keys: [Key] = (100..<160).map { Key(unchecked: Array("e/\($0)".utf8)) }
        // Background expiry starts at the next multiple of 100 ms, which is then as late as it can be.
        let expiresAt: UInt64 = (time.wallMilliseconds / 100 + 50) * 100
        let host: NodeHost = time.random.pick(probe.cluster.hosts)
        try probe.write(keys.map { .put($0, value: [1], expiresAt: expiresAt, .none) }, at: host)
        try expect(time.wallMilliseconds < expiresAt, "the writes took too long")
        time.run(for: (expiresAt + 10 - time.wallMilliseconds) * 1_000)

        let reply = try probe.list(kind, prefix: "e/", limit: 100, beside: keys[0], at: host)
        try expect(reply.entries.isEmpty && reply.keyCount == 0, "\(kind): expired keys are listed")
        let isOnePartition: Bool = kind == .count || kind == .application
        for key in keys where !isOnePartition || probe.partition(of: key) == probe.partition(of: keys[0]) {
            let holders = try probe.replicas(of: key).filter {
                try $0.process?.storage.read(probe.partition(of: key), key)?.isTombstone == false
            }
            try expect(holders.count <= 1, "\(kind): \(holders.map(\.name)) could return \(key) again")
        }
    }
}
