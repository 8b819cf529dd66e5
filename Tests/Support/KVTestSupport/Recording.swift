import Foundation

/// A directory in `Tests/Releases` with the files and messages of one cluster level: `level-N` or `level-N-COMMIT`.
package struct Recording: Sendable, CustomStringConvertible {
    /// In ascending order of level. `GoldenDocumentTests` fails if a level is missing.
    package static let all: [Recording] = try! FileManager.default.contentsOfDirectory(atPath: Repository.releases.path)
        .compactMap(Recording.init(name:)).sorted { ($0.level, $0.description) < ($1.level, $1.description) }
    /// Rolling upgrades start at this level, so the messages of earlier levels are not recorded.
    package static let oldestWireLevel = 11
    package static let withMessages: [Recording] = all.filter { $0.level >= oldestWireLevel }

    package let level: Int
    /// The directory's name.
    package let description: String

    private init?(name: String) {
        let words = name.split(separator: "-")
        guard words.count >= 2, words[0] == "level", let level = Int(words[1]) else { return nil }
        self.level = level
        description = name
    }

    package func path(_ name: String) -> String { Repository.releases.appending(path: "\(description)/\(name)").path }
}
