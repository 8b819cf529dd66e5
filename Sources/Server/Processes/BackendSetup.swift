import KVBackends
import KVConfiguration
import KVProtocols
import KVStorage
import Logging

/// Opens the backend of a process that starts. If the data belongs to a backend other than the configured one, it opens
/// that one, and prepares the conversion.
struct BackendSetup: Sendable {
    /// A type of backend with its options.
    struct Selection: Sendable {
        var type: String
        var options: [String: OptionValue]
        /// See `FolderMarker`. It tells plugins apart.
        var marker: String

        var name: String { String(marker.trimmingPrefix("plugin:")) }
    }

    let configuration: BackendConfiguration
    let engines: [BackendFactory]
    let partitions: Int
    let logger: Logger

    private var saved: SavedBackendOptions { SavedBackendOptions(dataDirectory: configuration.path) }

    private func configured() throws(StorageError) -> Selection {
        let (type, options) = (configuration.type, configuration.options)
        return Selection(
            type: type, options: options, marker: try BackendRegistry.marker(type: type, options: options, in: engines))
    }

    /// The backend from which the data can be converted. `nil` if the configured backend owns the directory, or if the
    /// previous one is unavailable or either one is not durable. Writes nothing.
    /// - Throws: `.invalid` or `.unsupported` if the configured backend or its options are unusable; `.damaged` or
    ///   `.foreign` for an unreadable marker.
    func previousBackend() throws(StorageError) -> Selection? {
        let path = configuration.path
        guard let type = try DataFolder.occupant(of: path), try !DataFolder.isBeingSetAside(path) else { return nil }
        let wanted = try configured()
        let stored = try FolderMarker.type(of: DataFolder.backendPath(of: path))
        guard type != wanted.type || stored.map({ $0.hasPrefix("plugin:") && $0 != wanted.marker }) == true else {
            return nil
        }
        guard try isDurable(wanted) else { return nil }
        let marker = stored ?? type
        let previous = Selection(type: type, options: saved.options(type: type, marker: marker), marker: marker)
        do throws(StorageError) {
            return try isDurable(previous) ? previous : nil
        } catch {
            logger.warning(
                "the previous backend is unavailable, so its data cannot be converted",
                metadata: ["backend": "\(previous.name)", "error": "\(error)"])
            return nil
        }
    }

    /// True if that is unknown before the backend is opened.
    private func isDurable(_ selection: Selection) throws(StorageError) -> Bool {
        let factory = try BackendRegistry.factory(type: selection.type, in: engines)
        let description = try factory.describe(selection.options)
        if let problem = factory.rejectedOptions(selection.options, description).first {
            throw StorageError(.invalid, problem.message)
        }
        return description.durable ?? true
    }

    /// Opens the backend that holds the data. See `EngineOpening` for waiting and errors.
    /// - Parameter previous: the result of `previousBackend`.
    /// - Returns: the owner of the backend, which has not started any conversion yet.
    func open(
        in folder: DataFolder, previous: Selection?, reserveBytes: Int = 0, isIdle: Bool = false,
        metadataNames: @escaping @Sendable (any StorageBackend) throws(StorageError) -> [String]
    ) async throws -> BackendChanger {
        let wanted = try configured()
        var settings = BackendChanger.Settings(partitions: partitions, metadataNames: metadataNames) {
            path throws(StorageError) in try openLeftover(at: path, folder)
        }
        (settings.reserveBytes, settings.isIdle, settings.notify) = (reserveBytes, isIdle, { log($0) })
        // Leftovers may hold the disk space that opening needs.
        try folder.removeLeftovers(open: settings.openLeftover)
        let current = choice(previous ?? wanted, folder)
        let backend = try await EngineOpening.open(in: folder, logger: logger, with: current.open)
        do {
            try saved.save(wanted.options, type: wanted.type, marker: wanted.marker)
        } catch {
            logger.warning(
                "failed to save the backend's options, which a later conversion may need",
                metadata: ["error": "\(error)"])
        }
        return BackendChanger(
            backend, as: current, changingTo: previous.map { _ in choice(wanted, folder) }, in: folder,
            settings: settings)
    }

    private func choice(_ selection: Selection, _ folder: DataFolder) -> BackendChanger.Choice {
        BackendChanger.Choice(type: selection.type, name: selection.name) { path throws(StorageError) in
            var context = BackendContext(path: path, partitions: partitions, options: selection.options)
            context.level = folder.currentLevel
            return try BackendRegistry.open(type: selection.type, context, in: engines)
        }
    }

    private func openLeftover(at path: String, _ folder: DataFolder) throws(StorageError) -> any StorageBackend {
        guard let marker = try FolderMarker.type(of: path) else {
            throw StorageError(.foreign, "the directory contains no backend's marker", path: path)
        }
        let type = BackendRegistry.type(forMarker: marker) ?? "plugin"
        let selection = Selection(type: type, options: saved.options(type: type, marker: marker), marker: marker)
        return try choice(selection, folder).open(path)
    }

    private func log(_ change: BackendChange) {
        let what = change.isCompaction ? "compaction" : "backend change"
        var metadata: Logger.Metadata = ["from": "\(change.from)", "to": "\(change.to)"]
        switch change.state {
        case .running: logger.notice("\(what) started", metadata: metadata)
        case .finished:
            metadata["bytes_before"] = "\(change.bytesBefore)"
            metadata["bytes_after"] = "\(change.bytesAfter ?? 0)"
            logger.notice("\(what) finished", metadata: metadata)
        case .failed:
            metadata["error"] = "\(change.error ?? "")"
            logger.warning("\(what) failed; no data was lost", metadata: metadata)
        }
    }
}
