import KVProtocols
import NIOHTTP1
import Testing

@testable import KVClient

@Suite struct WatchTests {
    private let change = #"{"key":"jobs/1","value":"/w==","encoding":"base64","version":"1.2.3"}"#

    @Test func `a watch resumes from its position when the connection closes`() async throws {
        let store = ScriptedStore(
            .events("id: one\nevent: reset\ndata: {}\n\nid: two\nevent: heartbeat\ndata: {}\n\n"),
            .events("event: put\ndata: \(change)\n\nid: three\nevent: heartbeat\ndata: {}\n\n"),
            .events("event: delete\ndata: {\"key\":\"jobs/1\",\"version\":\"1.2.4\"}\n\n"))
        try await store.whileListening { address in
            let watch = try StoreClient(address).watch("jobs/")
            var events: [WatchEvent] = []
            for try await event in watch {
                events.append(event)
                if events.count == 3 { break }
            }
            let versions = try [#require(Version("1.2.3")), #require(Version("1.2.4"))]
            #expect(
                events == [
                    .reset, .change(Change(kind: .put, key: "jobs/1", value: [255], version: versions[0])),
                    .change(Change(kind: .delete, key: "jobs/1", version: versions[1])),
                ])
            #expect(watch.position == "three")
        }
        #expect(store.requests.map { $0.headers.first(name: "last-event-id") } == [nil, "two", "three"])
    }

    @Test func `a view requests progress, and is not loaded while its stream is behind`() async throws {
        let store = ScriptedStore(
            .events("id: one\nevent: reset\ndata: {}\n\n", staysOpen: true),
            .json(#"{"keys":[],"prefixes":[],"incomplete":[]}"#),
            .events("event: heartbeat\ndata: {\"behind\":true}\n\n"), .problem(403, "forbidden"))
        try await store.whileListening { address in
            let error = await #expect(throws: StoreError.self) {
                try await StoreClient(address).withView("jobs/") { _ in _ = Issue.record("the view was loaded") }
            }
            #expect(error?.kind == .refused)
        }
        #expect(store.requests.last?.headers["accept"] == ["text/event-stream;progress=true"])
    }

    @Test func `a watch restarts with a reset if its position is unknown`() async throws {
        let store = ScriptedStore(
            .problem(400, "bad_event_id"), .events("id: new\nevent: reset\ndata: {}\n\n"), .silence)
        try await store.whileListening { address in
            var events = try StoreClient(address).watch(after: "old").makeAsyncIterator()
            #expect(try await events.next() == .reset)
        }
        #expect(store.requests.map { $0.headers.first(name: "last-event-id") } == ["old", nil])
    }

    @Test func `a watch ends when its task is cancelled`() async throws {
        let store = ScriptedStore(.silence)
        try await store.whileListening { address in
            let client = try StoreClient(address)
            let task = Task {
                var count = 0
                for try await _ in client.watch() { count += 1 }
                return count
            }
            while store.requests.isEmpty { try await Task.sleep(for: .milliseconds(5)) }
            task.cancel()
            #expect(try await task.value == 0)
        }
    }

    @Test func `a response that is not a valid watch stream is reported as an error`() async throws {
        for reply in [
            ScriptedStore.Reply.login, .json("{}"), .problem(403, "forbidden"), .events("event: put\ndata: []\n\n"),
        ] {
            try await ScriptedStore(reply).whileListening { address in
                var events = try StoreClient(address).watch().makeAsyncIterator()
                let error = await #expect(throws: StoreError.self) { try await events.next() }
                #expect(error?.kind == (reply.status == 403 ? .refused : .notThisStore))
            }
        }
    }
}
