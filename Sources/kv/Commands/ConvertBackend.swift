import ArgumentParser
import Foundation
import KVBackends
import KVNode
import KVProtocols
import KVServer
import KVStorage

/// `kv backend convert`
struct ConvertBackend: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "convert", abstract: "Carry a stopped node's data over into another backend.",
        discussion: """
            Stop the node, convert, set backend.type and backend.path in the configuration, start the node: it goes on where it \
            stopped, without learning anything from the others. Everything is read back and compared before the old folder is \
            given up; from then on it can't be opened any more, and may be removed. Interrupted, the same command goes on.
            """)

    @Option(help: ArgumentHelp("The folder of the node's data.", valueName: "folder"), completion: .directory)
    var from: String

    @Option(help: ArgumentHelp("The new backend and its folder, which must be new or empty.", valueName: "type:folder"))
    var to: String

    @Option(help: ArgumentHelp("An option of the new backend; may be repeated.", valueName: "name=value"))
    var option: [String] = []

    @Option(help: ArgumentHelp("An option of the old backend; may be repeated.", valueName: "name=value"))
    var fromOption: [String] = []

    func run() async throws {
        let target = try BackendPlace(to)
        let (source, partitions) = try BackendPlace.existing(from)
        guard source.path != target.path else {
            throw ValidationError(
                "--to needs another folder than --from: nothing is given up before everything is there")
        }
        let old = try BackendOption.parse(fromOption)
        let new = try BackendOption.parse(option)
        let bar = ProgressBar()
        let conversion = StorageConversion(
            from: source.place(options: old), to: target.place(options: new), partitions: partitions)
        let names = { (backend: any StorageBackend) throws(StorageError) in try Node.metadataNames(in: backend) }
        let summary: StorageConversion.Summary
        do {
            summary = try conversion.run(nodeNames: names) { progress in
                bar.show(progress.stage.rawValue, progress.records, of: max(progress.total, progress.records))
            }
        } catch {
            bar.end()
            throw error
        }
        bar.end()
        let records = summary.records == 1 ? "1 record" : "\(summary.records) records"
        Terminal.say(
            summary.records == 0 && summary.wasResumed
                ? "the interrupted conversion was finished" : "\(records) are in \(target.path), read back and compared"
        )
        if summary.inconsistentPartitions > 0 {
            let partitions =
                summary.inconsistentPartitions == 1 ? "1 partition" : "\(summary.inconsistentPartitions) partitions"
            Terminal.say(
                "the records of \(partitions) did not match their digest: the node quarantines corrupt replicas when it "
                    + "starts, and they are rebuilt from their peers")
        }
        Terminal.say(
            "now set \"backend\": {\"type\": \"\(target.type)\", \"path\": \"\(target.path)\"} in the configuration; "
                + "\(source.path) is not needed any more and can't be opened again")
    }
}

/// A type of backend and a folder, in the form of command arguments.
struct BackendPlace {
    var type: String
    /// Absolute.
    var path: String

    /// `TYPE:FOLDER`
    init(_ text: String) throws {
        guard let colon = text.firstIndex(of: ":"), colon != text.startIndex,
            case let path = String(text[text.index(after: colon)...]), !path.isEmpty
        else { throw ValidationError("'\(text)' is not of the form TYPE:FOLDER, such as lmdb:data/worker1") }
        type = String(text[..<colon])
        self.path = BackendPlace.standard(path)
        _ = try BackendRegistry.factory(type: type)
    }

    init(type: String, path: String) {
        self.type = type
        self.path = BackendPlace.standard(path)
    }

    /// The data folder of a node, as described by its own marks.
    static func existing(_ path: String) throws -> (place: BackendPlace, partitions: Int) {
        let path = standard(path)
        guard try !DataFolder.isBeingSetAside(path) else {
            throw CommandFailure(
                .error,
                "setting the data in \(path) aside was interrupted, it is in two parts; start the node under its new backend "
                    + "once, which moves the rest, then use \(path)/.kv-old-...")
        }
        guard let type = try DataFolder.occupant(of: path), let partitions = try FolderMarker.partitions(of: path)
        else {
            throw CommandFailure(.error, "\(path) is not the data folder of a node")
        }
        return (BackendPlace(type: type, path: path), partitions)
    }

    func place(options: [String: OptionValue]) -> StorageConversion.Place {
        StorageConversion.Place(path: path, type: type) { [type, path] partitions throws(StorageError) in
            try BackendRegistry.open(
                type: type, BackendContext(path: path, partitions: partitions, options: options))
        }
    }

    /// Makes the path absolute, so that it names the same folder in any later working directory: a converted folder
    /// records the path to which its data went.
    private static func standard(_ path: String) -> String {
        // An empty path names no folder, not even the current one.
        guard !path.isEmpty else { return path }
        return DataFolder.place(of: URL(filePath: path).standardizedFileURL.path)
    }
}

/// `name=value` on the command line, equivalent to `options` in the configuration file.
enum BackendOption {
    static func parse(_ texts: [String]) throws -> [String: OptionValue] {
        var options: [String: OptionValue] = [:]
        for text in texts {
            guard let sign = text.firstIndex(of: "="), sign != text.startIndex else {
                throw ValidationError("'\(text)' is not of the form name=value")
            }
            options[String(text[..<sign])] = value(String(text[text.index(after: sign)...]))
        }
        return options
    }

    /// The value with the type that it would have in JSON.
    private static func value(_ text: String) -> OptionValue {
        if text == "true" || text == "false" { return .boolean(text == "true") }
        if let integer = Int64(text) { return .integer(integer) }
        if let number = Double(text), number.isFinite { return .number(number) }
        return .string(text)
    }
}
