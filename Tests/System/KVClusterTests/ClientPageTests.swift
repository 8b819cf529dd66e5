import Foundation
import KVTestSupport
import KVClient
import Testing

/// Checks that the examples in Sources/Clients/Swift/README.md match the code compiled here, and that they run.
@Suite(.needsFullRun) struct ClientPageTests {
    @Test func `the examples run and match those in the Swift client README`() async throws {
        try await Cluster.with { cluster in
            let ports = cluster.nodes.prefix(3).map { cluster.node($0).port }
            let store = try StoreClient(ports.map { "127.0.0.1:\($0)" })
            try await Self.keys(store)
            #expect(try await store.get("greeting") == nil)
            try await Self.values(store)
            #expect(try await store.get("carts/7", as: String.self) == #"{"items":["tea","milk"]}"#)
            try await Self.condition(store)
            #expect(try await store.get("jobs/7")?.value == Array("taken".utf8))
            try await Self.many(store)
            #expect(try await store.get("jobs/9")?.value == Array("ready".utf8))
            for _ in 0..<2 { try await Self.transaction(store) }
            #expect(try await store.get("{cart8}items")?.value == Array("1".utf8))
            try await Self.changes(store)
            try await Self.sessionAndView(store)
            #expect(try await store.get("services/web/1") == nil)
        }
        let root = Repository.root
        let page = try String(contentsOf: root.appending(path: "Sources/Clients/Swift/README.md"), encoding: .utf8)
        let code = Self.withoutIndentation(try String(contentsOfFile: #filePath, encoding: .utf8))
        let examples = page.components(separatedBy: "```swift\n").dropFirst().map {
            $0.components(separatedBy: "```")[0]
        }
        #expect(examples.count == 8)
        for example in examples {
            // The servers' addresses differ here.
            let lines = Self.withoutIndentation(example).drop { $0.contains("StoreClient(") }
            #expect(code.firstRange(of: Array(lines)) != nil, "\(example)")
        }
    }

    private static func withoutIndentation(_ text: String) -> [String] {
        text.split(separator: "\n").map { $0.trimmingCharacters(in: .whitespaces) }
    }

    private static func sessionAndView(_ store: StoreClient) async throws {
        try await store.withSession(ttl: .seconds(10)) { session in
            try await session.put("services/web/1", "10.0.0.7:80")
            // Serve requests here.
            for loss in session.lost { print(loss.key, loss.reason) }
        }
        try await store.withView("jobs/") { view in
            for try await jobs in view {
                print(jobs.entries.map(\.key), jobs.isCurrent ? "" : "(stale)")
                if jobs["jobs/9"] != nil { break }
            }
        }
    }

    private static func keys(_ store: StoreClient) async throws {
        try await store.put("greeting", "hello")
        let greeting = try await store.get("greeting", as: String.self)
        assert(greeting == "hello")
        try await store.delete("greeting")
    }

    private static func values(_ store: StoreClient) async throws {
        struct Cart: Codable { var items: [String] }
        try await store.put("carts/7", value: Cart(items: ["tea"]), ttl: .seconds(3600))
        try await store.update("carts/7", as: Cart.self) { Cart(items: ($0?.items ?? []) + ["milk"]) }
    }

    private static func condition(_ store: StoreClient) async throws {
        try await store.put("jobs/7", "ready")
        while let job = try await store.get("jobs/7"), job.value == Array("ready".utf8) {
            do {
                try await store.put("jobs/7", "taken", .ifVersion(job.version))
            } catch let error where error.kind == .conflict {
                // Another client changed the key first: read it again.
            }
        }
    }

    private static func many(_ store: StoreClient) async throws {
        let results = try await store.batch([
            .put("jobs/8", "ready"), .put("jobs/9", "ready"), .get("jobs/7"),
        ])
        print(results[2].entry?.value ?? [])
        for try await entry in store.entries("jobs/") { print(entry.key, entry.value.count) }
        for try await prefix in store.keys(delimiter: "/") { print(prefix) }
    }

    private static func transaction(_ store: StoreClient) async throws {
        let opened = try await store.transaction(
            if: [.absent("{cart8}state")], then: [.put("{cart8}state", "open"), .increment("{cart8}items")],
            else: [.get("{cart8}state")])
        print(opened.isCommitted ? "opened" : "\(opened.results)")
    }

    private static func changes(_ store: StoreClient) async throws {
        let changes = store.watch("jobs/")
        for try await event in changes {
            switch event {
            case .reset:
                // Earlier changes may be missing. All later ones are delivered.
                for try await entry in store.entries("jobs/") { print("there is", entry.key) }
                return
            case .change(let change):
                print(change.kind, change.key, change.version)
            }
        }
    }
}
