import Foundation
import HTTPTypes
import HummingbirdCore
import KVDocuments
import KVHTTP
import Testing

@testable import KVControllerHTTP

@Suite struct StateStreamsTests {
    @Test func `a stream counts toward the limit from its request until its response is released`() throws {
        let streams = StateStreams(service: ScriptedController(), streams: EventStreams())
        var responses = try (0..<EventStreams.maximumStreams).map { _ in try streams.streamState() }
        for _ in 0..<2 {
            let problem = #expect(throws: Problem.self) { _ = try streams.streamState() }
            #expect(problem?.code == "too_many_streams")
        }
        responses.removeLast()
        responses.append(try streams.streamState())
        #expect(throws: Problem.self) { _ = try streams.streamState() }
        responses = []
        _ = try streams.streamState()
    }

    /// Fifty open pages cost the controller no more than one.
    @Test func `concurrent readers share one state sample`() async throws {
        let shared = StateSampler(service: ScriptedController())
        let samples = try await withThrowingTaskGroup { group in
            for _ in 0..<50 { group.addTask { try await shared.current() } }
            return try await group.reduce(into: []) { $0.append($1) }
        }
        #expect(samples.count == 50)
        #expect(Set(samples.map(ObjectIdentifier.init)).count < 50)
    }

    @Test func `changes are relative to the last message sent, even if samples were skipped`() async throws {
        func state(_ epoch: UInt64, _ names: String...) async -> StateDocument {
            let service = ScriptedController()
            var health = await service.health()
            health.mapEpoch = epoch
            let nodes = names.map { NodeDocument(name: $0, state: .up, findings: [], weight: 100) }
            return StateDocument(
                health: health, nodes: NodesDocument(nodes: nodes), partitions: await service.partitions())
        }
        func changes(_ old: StateSample, _ new: StateSample) throws -> StateChanges? {
            try new.encodedChanges(since: old).map { try JSONDecoder().decode(StateChanges.self, from: Data($0)) }
        }
        let first = StateSample(await state(1, "a", "b"), after: nil)
        let second = StateSample(await state(1, "a", "b"), after: first)
        let third = StateSample(await state(2, "b", "c"), after: second)
        #expect(try changes(first, second) == nil)
        for change in [try changes(second, third), try changes(first, third)] {
            #expect(change?.health?.mapEpoch == 2)
            #expect(change?.nodes?.map(\.name) == ["c"])
            #expect(change?.removed == ["a"])
            #expect(change?.partitions == nil && change?.work == nil)
        }
    }
}
