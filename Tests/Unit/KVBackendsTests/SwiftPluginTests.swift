import Foundation
import KVBackends
import KVConformance
import KVProtocols
import Testing

/// A Swift backend, loaded by a binary that was built without it.
@Suite(.needsExamples) struct SwiftPluginTests {
    /// SwiftPM puts products in the same directory.
    private static let library = URL(filePath: CommandLine.arguments[0]).resolvingSymlinksInPath()
        .deletingLastPathComponent().appending(path: "libkv_swift_plugin.so").path

    @Test(
        .enabled(if: FileManager.default.fileExists(atPath: library), "install it with `make debug-build`"),
        arguments: ConformanceSuite.cases)
    func `an exported backend passes every case`(test: ConformanceCase) throws {
        let suite = ConformanceSuite(
            try BackendRegistry.factory(type: "plugin"),
            options: [BackendFactory.libraryOption: .string(Self.library)], worker: ConformanceWorker.forTests)
        let outcome = try suite.run(test)
        if case .skipped(let why) = outcome {
            #expect(test.need == .time || why.contains("ptrace") || why.contains("makes no call"), "\(why)")
        } else {
            #expect(outcome == .passed)
        }
    }
}
