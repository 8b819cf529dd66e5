import Foundation
import KVBackends
import KVConfiguration
import Testing

@testable import kv

@Suite struct UpTests {
    private func withDirectory(_ body: (String) throws -> Void) throws {
        let directory = FileManager.default.temporaryDirectory.appendingPathComponent("kv-up-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
        defer { #expect(throws: Never.self) { try FileManager.default.removeItem(at: directory) } }
        try body(directory.path)
    }

    @Test func `a second instance reports which process holds the cluster's lock`() throws {
        try withDirectory { directory in
            var first: InstanceLock? = try InstanceLock(path: "\(directory)/new/c.up")
            let error = #expect(throws: CommandFailure.self) { _ = try InstanceLock(path: "\(directory)/new/c.up") }
            #expect(error?.message.contains("process \(ProcessInfo.processInfo.processIdentifier) ") == true)
            #expect(first != nil)
            first = nil
            _ = try InstanceLock(path: "\(directory)/new/c.up")
        }
    }

    @Test func `a full log file is rotated`() throws {
        try withDirectory { directory in
            let log = try LogFile(path: "\(directory)/data/w.log")
            log.append(String(repeating: "x", count: LogFile.maximumFileBytes - 1))
            log.append("new")
            #expect(try String(contentsOfFile: "\(directory)/data/w.log", encoding: .utf8) == "new\n")
            #expect(FileManager.default.fileExists(atPath: "\(directory)/data/w.log.1"))
        }
    }

    @Test func `the backoff grows to a limit and resets after a healthy run`() {
        var backOff = BackOff()
        let delays = (0..<8).map { _ in backOff.delay(afterRunning: .zero) }
        #expect(delays.prefix(3) == [.milliseconds(250), .milliseconds(500), .seconds(1)])
        #expect(delays.last == BackOff.maximumDelay)
        #expect(backOff.delay(afterRunning: BackOff.healthyUptime) == BackOff.minimumDelay)
    }

    @Test func `every process gets its role arguments and its log path`() throws {
        let cluster = try ClusterConfiguration.load(
            text: ClusterConfiguration.standardText, source: "test", knownBackends: BackendRegistry.standard)
        let supervisor = try ClusterSupervisor(
            cluster: cluster, configurationPath: "c.json", executable: "/kv", restartsOnFailure: true)
        #expect(supervisor.controller?.arguments == ["controller", "--stop-on-end-of-input", "--config", "c.json"])
        #expect(supervisor.nodes.map(\.name) == ["worker1", "worker2", "worker3", "worker4"])
        #expect(
            supervisor.nodes[1].arguments
                == ["node", "--name", "worker2", "--stop-on-end-of-input", "--config", "c.json"])
        #expect(supervisor.nodes[1].logPath == "data/worker2.log")
        #expect(ClusterSupervisor.siblingPath("/d/w//", ".log") == "/d/w.log")
    }
}
