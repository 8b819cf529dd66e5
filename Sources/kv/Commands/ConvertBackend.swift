import ArgumentParser
import FoundationEssentials
import Glibc
import KVBackendBench
import KVBackends
import KVConfiguration
import KVProtocols
import KVServer
import KVStorage

/// `kv backend convert`
struct ConvertBackend: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "convert", abstract: "Convert a stopped node's data to another backend.",
        discussion: """
            Stop the node, run this command, update backend.type and backend.path in the configuration, and \
            restart the node. It resumes where it stopped, without a full resync from its peers.

            All data is read back and verified before the old directory is retired. After that, the old directory \
            cannot be opened and you can delete it. To resume an interrupted conversion, run the same command \
            again.
            """)

    @Option(help: ArgumentHelp("The node's data directory.", valueName: "dir"), completion: .directory)
    var from: String

    @Option(help: ArgumentHelp("The new backend and its directory, which must be new or empty.", valueName: "type:dir"))
    var to: String

    @Option(help: ArgumentHelp("An option for the new backend. Can be repeated.", valueName: "name=value"))
    var option: [String] = []

    @Option(help: ArgumentHelp("An option for the old backend. Can be repeated.", valueName: "name=value"))
    var fromOption: [String] = []

    @Option(help: .plugin("The new backend's shared library, for the type plugin."), completion: .file())
    var plugin: String?

    @Option(help: .plugin("The old backend's shared library, if it is a plugin."), completion: .file())
    var fromPlugin: String?

    func run() async throws {
        var target = try BackendLocation(to)
        let (source, partitionCount) = try BackendLocation.readExisting(from)
        target.level = source.level
        guard source.path != target.path else {
            throw ValidationError(
                "--to and --from must be different directories, because the old data is kept until the copy is verified"
            )
        }
        try UnexpandedPath.check(target.path)
        if access("\(target.path)/.kv", F_OK) != 0 { try DataDirectory.requireNotNested(target.path) }
        let options = try BackendOption.parse(option, plugin: plugin)
        let summary = try DirectoryOwner.creatingFiles(asOwnerOf: source.path) {
            let summary = try convert(source, to: target, options: options, partitions: partitionCount)
            try SavedBackendOptions(dataDirectory: source.path).removeAll()
            return summary
        }
        Output.note(
            summary.records == 0 && summary.wasResumed
                ? "completed the interrupted conversion"
                : "copied \(counted(summary.records, "record")) to \(target.path) and verified the copy")
        var oldDirectoryAdvice = "\(source.path) is no longer needed and cannot be opened again"
        if summary.inconsistentPartitions > 0 {
            Output.note(
                "the records of \(counted(summary.inconsistentPartitions, "partition")) did not match their digest: "
                    + "the node quarantines corrupt replicas when it starts, and they are rebuilt from their peers")
            oldDirectoryAdvice = "keep \(source.path) until then, because its files may hold the missing records"
        }
        guard !JoinedDirectory(target.path).hasJoined else {
            return Output.note("now run `kv node --data-dir \(target.path)`; \(oldDirectoryAdvice)")
        }
        let maskedOptions = options.masking(try BackendRegistry.factory(type: target.type).secretNames(among: options))
        if maskedOptions != options {
            Output.note("in the next line, replace \(OptionDeclaration.mask) with the real value")
        }
        Output.note(
            "now set \"backend\": \(target.configurationJSON(maskedOptions)) in the configuration; \(oldDirectoryAdvice)"
        )
    }

    private func convert(
        _ source: BackendLocation, to target: BackendLocation, options: [String: OptionValue], partitions: Int
    ) throws -> StorageConversion.Summary {
        var conversion = StorageConversion(
            from: try source.conversionLocation(
                options: BackendOption.parse(fromOption, plugin: fromPlugin), pluginFlag: "--from-plugin"),
            to: try target.conversionLocation(options: options), partitions: partitions)
        conversion.copyOtherFiles = { () throws(StorageError) in
            do {
                try JoinedDirectory(source.path)
                    .copy(to: JoinedDirectory(target.path), backend: target.type, options: options)
            } catch {
                throw StorageError(.io, "cannot copy the node's tokens and enrollment", cause: "\(error)")
            }
        }
        let bar = ProgressBar()
        defer { bar.erase() }
        return try conversion.run(nodeMetadataNames: StoredMetadata.names) { progress in
            bar.show(progress.stage.rawValue, progress.records, of: max(progress.total, progress.records))
        }
    }
}

/// A backend type and a directory, as given in command arguments.
struct BackendLocation {
    var type: String
    /// The absolute path of the data directory.
    var path: String
    /// The highest cluster level whose formats a new backend in this directory may use. See `BackendContext.level`.
    var level = ClusterLevel.oldestStored

    /// Parses `TYPE:DIR`.
    init(_ text: String) throws {
        guard let colon = text.firstIndex(of: ":"), colon != text.startIndex,
            case let path = String(text[text.index(after: colon)...]), !path.isEmpty
        else { throw ValidationError("'\(text)' is not of the form TYPE:DIR, such as lmdb:data/worker1") }
        type = String(text[..<colon])
        self.path = BackendLocation.absolutePath(path)
        _ = try BackendRegistry.factory(type: type)
    }

    init(type: String, path: String) {
        self.type = type
        self.path = BackendLocation.absolutePath(path)
    }

    /// Reads the backend type, cluster level and partition count of a node's data directory from its marker files.
    static func readExisting(_ path: String) throws -> (location: BackendLocation, partitions: Int) {
        let path = absolutePath(path)
        guard try !DataDirectory.isBeingSetAside(path) else {
            throw CommandFailure(
                .error,
                """
                cannot use \(path): an interrupted move left its data in two places. Start the node once with \
                its new backend to complete the move, then use \(path)/.kv-old-...
                """)
        }
        guard let type = try DataDirectory.storedBackendType(of: path),
            let partitions = try FolderMarker.partitions(of: DataDirectory.backendPath(of: path))
        else {
            throw CommandFailure(.error, "\(path) is not a node's data directory")
        }
        var location = BackendLocation(type: type, path: path)
        location.level = try DataDirectory.level(of: path)
        return (location, partitions)
    }

    /// Returns this location as the source or target of a `StorageConversion`.
    /// - Parameter pluginFlag: the command-line flag that names a plugin's library, for error messages.
    func conversionLocation(options: [String: OptionValue], pluginFlag: String = "--plugin") throws
        -> StorageConversion.Place
    {
        // The directory records its plugin library, but the user must still name the library. This command may run as
        // root, and must not then load a library that the directory's owner has chosen.
        guard type != "plugin" || options[BackendFactory.libraryOption] != nil else {
            throw CommandFailure(
                .error,
                "the backend of \(path) is a plugin; name it with \(pluginFlag) LIBRARY, and give any options of the node "
                    + "with \(pluginFlag.replacing("plugin", with: "option")) NAME=VALUE")
        }
        if options[BackendFactory.libraryOption] != nil, try !BackendRegistry.factory(type: type).loadsLibrary {
            throw ValidationError("the backend of \(path) is \(type), which is not a plugin; remove \(pluginFlag)")
        }
        return StorageConversion.Place(path: path, type: type) { [type, path, level] partitions throws(StorageError) in
            var context = BackendContext(
                path: try DataDirectory.backendPath(of: path), partitions: partitions, options: options)
            context.level = level
            return try BackendRegistry.open(type: type, context)
        }
    }

    /// Returns the JSON for a node's `backend` field in the configuration file.
    func configurationJSON(_ options: [String: OptionValue]) -> String {
        var options = options
        let library = options.removeValue(forKey: BackendFactory.libraryOption)?.text
        return CompareCandidate(name: type, type: type, library: library, options: options).configuration(path: path)
    }

    /// Makes the path absolute, so that it names the same directory from any working directory. This matters because a
    /// converted directory records the path to which its data was moved.
    private static func absolutePath(_ path: String) -> String {
        // An empty path does not name a directory, not even the current one.
        guard !path.isEmpty else { return path }
        return DataDirectory.canonicalPath(of: URL(filePath: path).standardizedFileURL.path)
    }
}
