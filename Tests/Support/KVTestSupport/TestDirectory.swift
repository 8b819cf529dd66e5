import Foundation

/// A private directory that is removed with this object.
package final class TestDirectory: Sendable {
    /// For tests that need a real disk: the temporary directory is in memory on many systems.
    package static let buildDirectory: String =
        URL(filePath: CommandLine.arguments[0]).resolvingSymlinksInPath().deletingLastPathComponent().path

    package let path: String

    /// - Parameter isCreated: `false` leaves creating the directory to the code under test.
    package init(in parent: String? = nil, isCreated: Bool = true) throws {
        path = "\(parent ?? FileManager.default.temporaryDirectory.path)/kv-test-\(UUID().uuidString.prefix(13))"
        guard isCreated else { return }
        try FileManager.default.createDirectory(
            atPath: path, withIntermediateDirectories: false, attributes: [.posixPermissions: 0o700])
    }

    deinit { remove() }

    /// Leftover files do not affect a test's result, so errors are ignored.
    package func remove() { try? FileManager.default.removeItem(atPath: path) }

    /// Every regular file below the directory.
    package var files: [String] {
        (FileManager.default.subpaths(atPath: path) ?? []).map { "\(path)/\($0)" }.filter { file in
            let type = try? FileManager.default.attributesOfItem(atPath: file)[.type] as? FileAttributeType
            return type == .typeRegular
        }
    }
}
