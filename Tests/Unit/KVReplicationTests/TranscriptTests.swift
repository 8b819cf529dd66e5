import Foundation
import Testing

/// Runs each story and compares its transcript with its file. The files are meant to be read, and a changed rule shows
/// as changed lines.
@Suite struct TranscriptTests {
    private static let directory = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "Transcripts")
    private static let legend = """

        [e1 b2.1 p0]: the asker's epoch, ballot and purge epoch; @2.1.3: a version, which is a ballot and a sequence number.
        """
    private static let isWriting = ProcessInfo.processInfo.environment["KV_WRITE_TRANSCRIPTS"] != nil

    @Test(arguments: Story.all) func eachScenarioMatchesItsRecordedTranscript(story: Story) throws {
        let recorder = Recorder()
        story.play(recorder)
        recorder.end()
        let played = (story.about + Self.legend).split(separator: "\n").map { "# \($0)" } + [""] + recorder.lines
        let file = Self.directory.appending(path: "\(story.name).txt")
        if Self.isWriting {
            try Data((played.joined(separator: "\n") + "\n").utf8).write(to: file)
            Issue.record("written: \(file.path)")
            return
        }
        var kept = try String(contentsOf: file, encoding: .utf8).components(separatedBy: "\n")
        if kept.last == "" { kept.removeLast() }
        guard played != kept else { return }
        let number = zip(played, kept).prefix { $0 == $1 }.count
        func line(_ lines: [String]) -> String { number < lines.count ? "\"\(lines[number])\"" : "the end" }
        Issue.record(
            """
            \(story.name).txt, line \(number + 1): the file has \(line(kept)), and now comes \(line(played)).
            If that is meant, KV_WRITE_TRANSCRIPTS=1 swift test --skip-build --filter TranscriptTests writes the files anew.
            """)
    }
}
