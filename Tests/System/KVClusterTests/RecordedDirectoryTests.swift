import Foundation
import KVTestSupport
import Testing

/// Checks that the data directories of released versions, one for each backend and one for the controller, resume from
/// where they were stopped or killed. See `Tests/Releases/README.md`.
@Suite(.needsFullRun) struct RecordedDirectoryTests {
    private static let servers = ["controller", "worker1", "worker2", "worker3"]

    /// The expected values of keys, by their paths; `null` for deleted keys.
    private func expected(_ recording: Recording, _ name: String) throws -> [String: String?] {
        let data = try Data(contentsOf: URL(filePath: recording.path(name + ".json")))
        let values = try JSONDecoder().decode([String: String?].self, from: data)
        #expect(values.count >= 50)
        return values
    }

    /// This suite may run on a debug build, next to other clusters.
    private static let patient = "?timeout=20000"

    private func check(_ values: [String: String?], at servers: [HTTP]) async throws {
        try await concurrently(values.sorted { $0.key < $1.key }.enumerated()) { index, entry in
            let response = try await servers[index % servers.count].get("/kv/\(entry.key)\(Self.patient)")
            #expect(response.status == (entry.value == nil ? 404 : 200), "\(entry.key): \(response.text)")
            #expect(response.json["value"].string == entry.value, "\(entry.key)")
        }
    }

    /// The first line of each directory's marker, which an older release must understand.
    private func formats(_ cluster: Cluster) throws -> [Substring?] {
        try Self.servers.map { name in
            try String(contentsOfFile: "\(cluster.directory)/data/\(name)/.kv/backend", encoding: .utf8)
                .split(separator: "\n").first
        }
    }

    @Test(arguments: Recording.all, ["stopped", "killed"])
    func `data directories of a release are migrated, readable and writable`(
        recording: Recording, ending: String
    )
        async throws
    {
        var settings = ClusterSettings.withoutMoves
        settings.backends = ["file", "sqlite", "lmdb"]
        settings.controllerBackend = "sqlite"
        try await Cluster.with(settings, starting: false) { cluster in
            let unpacked = try await run(
                "/usr/bin/env",
                ["tar", "--xattrs", "--xattrs-include=user.*", "--no-same-owner", "-xzf"]
                    + [recording.path(ending + ".tar.gz"), "-C", cluster.directory],
                log: "\(cluster.directory)/tar")
            try #require(unpacked.status == 0, "\(unpacked.errors)")
            // The controller's state records its own level.
            let format = "kv-data-folder \(recording.level == 5 ? 1 : recording.level)"[...]
            #expect(try formats(cluster) == ["kv-data-folder 1", format, format, format])

            try await cluster.start()
            var values = try expected(recording, ending)
            try await check(values, at: cluster.servers())
            for key in values.keys.sorted() {
                try await eventually("all three engines hold \(key)") { try await cluster.agrees(key) }
            }
            for index in 0..<20 {
                let response = try await cluster.servers()[index % 3].put(
                    "key-\(index)\(Self.patient)", "newer \(index)")
                try #require(response.status == 200, "\(response.text)")
                values["key-\(index)"] = "newer \(index)"
            }
            for name in Self.servers.reversed() { #expect(await cluster.stop(name) == 0) }
            try await cluster.start()
            try await check(values, at: cluster.servers())
            let migrated = "kv-data-folder \(max(recording.level, Recording.oldestWireLevel))"[...]
            #expect(try formats(cluster) == ["kv-data-folder 1", migrated, migrated, migrated])
        }
    }

    @Test(arguments: Recording.all)
    func `a snapshot of a release is restored`(recording: Recording) async throws {
        try await Cluster.with { cluster in
            let restored = try await cluster.command("snapshot", "restore", recording.path("all.kvsnap"))
            #expect(restored.status == 0, "\(restored.errors)")
            try await check(expected(recording, "all"), at: cluster.servers())
        }
    }
}
