import Foundation
import KVTestSupport
import KVProtocols
import Testing

@testable import KVConfiguration

/// Configuration files that shipped with releases must stay valid, because users do not edit theirs for an upgrade.
@Suite struct ReleasedConfigurationTests {
    private static let directory = Repository.releases

    @Test(arguments: ClusterLevel.oldestStored...ClusterLevel.newest) func `every released example is valid`(level: Int)
        throws
    {
        let configurations = Self.directory.appending(path: "level-\(level)/configs")
        let names = try FileManager.default.contentsOfDirectory(atPath: configurations.path).sorted()
        #expect(names.count >= 7)
        for name in names {
            let path = configurations.appending(path: name).path
            let cluster = try ClusterConfiguration.load(path: path, knownBackends: Fixture.backends)
            #expect(cluster.nodes.count == (name.hasSuffix("ha.json") ? 3 : 4), "\(name)")
        }
    }
}
