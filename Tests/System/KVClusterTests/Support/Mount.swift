import Foundation
import Glibc
import KVTestSupport

/// Small file systems in memory, to be filled up or made read-only. Linux and root only.
enum Mount {
    /// Whether this process may mount, which it finds out by trying.
    static func isPossible() async throws -> Bool {
        guard geteuid() == 0, FileManager.default.isExecutableFile(atPath: "/bin/mount") else { return false }
        let directory = try TestDirectory(in: TestDirectory.buildDirectory)
        defer { directory.remove() }
        let mount = "\(directory.path)/mount"
        try FileManager.default.createDirectory(atPath: mount, withIntermediateDirectories: true)
        guard try await change("mount", ["-t", "tmpfs", "-o", "size=1m", "tmpfs", mount], directory.path) else {
            return false
        }
        return try await change("umount", [mount], directory.path)
    }

    /// Mounts a file system at `path`, in `directory`, for `body`, and unmounts it afterwards.
    static func with(
        _ options: String, at path: String, in directory: String, _ body: () async throws -> Void
    ) async throws {
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        guard try await change("mount", ["-t", "tmpfs", "-o", options, "tmpfs", path], directory) else {
            throw TestProcess.Failure(description: "can't mount \(path)")
        }
        do {
            try await body()
        } catch {
            _ = try await change("umount", ["-l", path], directory)
            throw error
        }
        _ = try await change("umount", ["-l", path], directory)
    }

    private static func change(_ program: String, _ arguments: [String], _ directory: String) async throws -> Bool {
        try await run("/bin/\(program)", arguments, log: "\(directory)/\(program)").status == 0
    }
}
