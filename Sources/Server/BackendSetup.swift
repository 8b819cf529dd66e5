import KVBackends
import KVConfiguration
import KVProtocols
import KVStorage
import Logging

/// Opens a process's backend at startup. If the data was written by a backend other than the configured one, this opens
/// the previous backend and prepares the conversion.
struct BackendSetup: Sendable {
    /// A backend type and its options.
    struct Selection: Sendable {
        var type: String
        var options: [String: OptionValue]
        /// The identifier that `FolderMarker` records in the backend's directory. Unlike `type`, it distinguishes one
        /// plugin from another.
        var marker: String

        var name: String { String(marker.trimmingPrefix("plugin:")) }
    }

    let configuration: BackendConfiguration
    let factories: [BackendFactory]
    let partitions: Int
    let logger: Logger

    private var savedOptions: SavedBackendOptions { SavedBackendOptions(dataDirectory: configuration.path) }

    private func configuredSelection() throws(StorageError) -> Selection {
        let (type, options) = (configuration.type, configuration.options)
        return Selection(
            type: type, options: options,
            marker: try BackendRegistry.marker(type: type, options: options, in: factories))
    }

    /// Returns the backend that wrote the data, if the data can be converted to the configured backend. Writes nothing.
    /// - Returns: `nil` if the data already belongs to the configured backend, the previous backend is unavailable, or
    ///   either backend is not durable.
    /// - Throws: `.invalid` or `.unsupported` if the configured backend or its options are unusable; `.damaged` or
    ///   `.foreign` for an unreadable marker.
    func backendToConvert() throws(StorageError) -> Selection? {
        guard let previous = try storedBackendIfDifferent(), try isDurable(configuredSelection()) else { return nil }
        do throws(StorageError) {
            return try isDurable(previous) ? previous : nil
        } catch {
            logger.warning(
                "the previous backend is unavailable, so its data cannot be converted",
                metadata: ["backend": "\(previous.name)", "error": "\(error)"])
            return nil
        }
    }

    /// Returns the backend that wrote the directory's data, if it differs from the configured backend. Returns `nil`
    /// while the data is being moved aside.
    func storedBackendIfDifferent() throws(StorageError) -> Selection? {
        let path = configuration.path
        guard let type = try DataDirectory.storedBackendType(of: path), try !DataDirectory.isBeingSetAside(path) else {
            return nil
        }
        let configuredBackend = try configuredSelection()
        let marker = try FolderMarker.type(of: DataDirectory.backendPath(of: path)) ?? type
        guard type != configuredBackend.type || marker.hasPrefix("plugin:") && marker != configuredBackend.marker else {
            return nil
        }
        return selection(type: type, marker: marker)
    }

    private func selection(type: String, marker: String) -> Selection {
        Selection(type: type, options: savedOptions.options(type: type, marker: marker), marker: marker)
    }

    /// Returns the files at the top level of the data directory that belong to the backend that wrote the data.
    func storedBackendFiles() throws(StorageError) -> BackendFiles {
        let path = DataDirectory.canonicalPath(of: configuration.path)
        // Ignore an unreadable marker: the data may be about to be moved aside because it is corrupt.
        if let marker = try? FolderMarker.type(of: path) { return BackendRegistry.files(marker: marker, in: factories) }
        guard let type = try DataDirectory.storedBackendType(of: path) else { return .unknown }
        let isInSubdirectory = try DataDirectory.backendPath(of: path) != path
        return isInSubdirectory ? .named([]) : BackendRegistry.files(marker: type, in: factories)
    }

    /// Checks that the configured backend's files would not conflict with the unrelated files that `setAside` leaves in
    /// the data directory.
    func checkFileConflictsAfterSettingAside() throws(StorageError) {
        try ForeignEntries(in: configuration.path, backendFiles: storedBackendFiles())
            .requireNoNameConflicts(for: BackendRegistry.files(marker: configuredSelection().marker, in: factories))
    }

    /// Moves the data into a subdirectory, and returns its path. See `DataDirectory.setAside`.
    func setAside() throws(StorageError) -> String {
        try DataDirectory.setAside(configuration.path, files: storedBackendFiles())
    }

    /// Whether the backend is durable with the selected options. Returns `true` if that is unknown until the backend is
    /// opened.
    private func isDurable(_ selection: Selection) throws(StorageError) -> Bool {
        let factory = try BackendRegistry.factory(type: selection.type, in: factories)
        let description = try factory.describe(selection.options)
        if let problem = factory.rejectedOptions(selection.options, description).first {
            throw StorageError(.invalid, problem.message)
        }
        return description.durable ?? true
    }

    /// Opens the backend that holds the data. See `BackendOpening` for retries and errors.
    /// - Parameters:
    ///   - previous: the result of `backendToConvert`.
    ///   - metadataNames: lists the names of the metadata entries that a conversion must copy.
    /// - Returns: a changer that owns the open backend. It has not started a conversion yet.
    func open(
        in directory: DataDirectory, previous: Selection?, reserveBytes: Int = 0, isController: Bool = false,
        metadataNames: @escaping @Sendable (any StorageBackend) throws(StorageError) -> [String]
    ) async throws -> BackendChanger {
        let configuredBackend = try configuredSelection()
        var settings = BackendChanger.Settings(partitionCount: partitions, metadataNames: metadataNames) {
            path throws(StorageError) in try findLeftover(at: path, directory)
        }
        (settings.reserveBytes, settings.hasNoWriters) = (reserveBytes, isController)
        settings.onStatusChange = { change in
            if change.state == .finished { removeSavedOptions(except: configuredBackend) }
            log(change)
        }
        do {
            // First remove the files that an earlier backend change left behind, because opening the backend may need
            // their disk space.
            try directory.removeLeftovers(find: settings.findLeftover)
            if previous == nil { removeSavedOptions(except: configuredBackend) }
        } catch {
            logger.warning("failed to remove the leftovers of a backend change", metadata: ["error": "\(error)"])
        }
        let current = makeBackendSpec(previous ?? configuredBackend, directory)
        let backend = try await BackendOpening.open(in: directory, logger: logger, with: current.open)
        do throws(StorageError) {
            let hasRunBefore: Bool = isController ? !directory.isNew : try directory.hasJournal()
            // Neither a controller nor a new node has any records.
            if isController || !hasRunBefore { try backend.keyFiles?.disownUnreadableFiles() }
            if hasRunBefore, previous == nil { try rejectEmptyStoreIfOptionsChanged(backend, as: configuredBackend) }
            try claimStore(backend, for: directory, hasRunBefore: hasRunBefore, isController: isController)
        } catch {
            try backend.close()
            throw error
        }
        do {
            try savedOptions.save(
                configuredBackend.options, type: configuredBackend.type, marker: configuredBackend.marker)
        } catch {
            logger.warning(
                "failed to save the backend's options, which a later conversion may need",
                metadata: ["error": "\(error)"])
        }
        return BackendChanger(
            backend, as: current, changingTo: previous.map { _ in makeBackendSpec(configuredBackend, directory) },
            in: directory,
            settings: settings)
    }

    /// Throws if the options have changed and now point to an empty store. Without this check, a typo in the options
    /// would make the node conclude that its data is lost, and discard its identity.
    private func rejectEmptyStoreIfOptionsChanged(_ backend: any StorageBackend, as configuredBackend: Selection)
        throws(StorageError)
    {
        let previousOptions: [String: OptionValue] = savedOptions.options(
            type: configuredBackend.type, marker: configuredBackend.marker)
        guard backend.capabilities.durable, !previousOptions.isEmpty, previousOptions != configuredBackend.options
        else { return }
        // Ignore a read error here, because `claimStore` reports it.
        guard (try? StoreOwnership(of: backend, partitions: partitions).inspect().isEmpty) == true else { return }
        throw StorageError(
            .foreign,
            "the backend's options have changed, and name an empty store; restore the previous options. To move the "
                + "data, use `kv backend convert`. If the previous store is lost, \(StorageError.rebuildAdvice)")
    }

    /// Records the data directory as the owner of the store (the backend's data, which may be outside the directory),
    /// and rejects a store that has another owner.
    ///
    /// A node that has run before only checks the owner, because its checkpoint in the store already identifies the
    /// directory. If its store was wiped, the node is about to discard the directory's identity, so that identity must
    /// not be recorded.
    private func claimStore(
        _ backend: any StorageBackend, for directory: DataDirectory, hasRunBefore: Bool, isController: Bool
    )
        throws(StorageError)
    {
        let ownership = StoreOwnership(of: backend, partitions: partitions)
        do throws(StorageError) {
            if hasRunBefore, !isController {
                try ownership.check(for: directory.identity, adoptsData: true)
            } else {
                try directory.ballast.retryingOnFullDisk { () throws(StorageError) in
                    try ownership.claim(for: directory.identity, adoptsData: hasRunBefore)
                }
            }
        } catch {
            // A directory that was used before must open despite these errors. How severe the fault is becomes clear
            // later, when its data is loaded.
            guard hasRunBefore, [.damaged, .full, .readOnly].contains(error.code) else { throw error }
            logger.warning("failed to check or record the owner of the store", metadata: ["error": "\(error)"])
        }
    }

    private func removeSavedOptions(except kept: Selection) {
        do {
            try savedOptions.keepOnly(type: kept.type, marker: kept.marker)
        } catch {
            logger.warning("failed to remove the options of a previous backend", metadata: ["error": "\(error)"])
        }
    }

    /// Describes the selected backend to `BackendChanger`: its name, its files and how to open it.
    private func makeBackendSpec(_ selection: Selection, _ directory: DataDirectory) -> BackendChanger.BackendSpec {
        let files = BackendRegistry.files(marker: selection.marker, in: factories)
        return BackendChanger.BackendSpec(type: selection.type, name: selection.name, files: files) {
            path throws(StorageError) in
            var context = BackendContext(path: path, partitions: partitions, options: selection.options)
            context.level = directory.currentLevel
            return try BackendRegistry.open(type: selection.type, context, in: factories)
        }
    }

    /// Describes the store that an earlier backend change left at `path`, so that it can be removed. Returns `nil` if
    /// there is none.
    private func findLeftover(at path: String, _ directory: DataDirectory) throws(StorageError) -> DataDirectory
        .Leftover?
    {
        guard let marker = try FolderMarker.type(of: path) else { return nil }
        // RocksDB has the same marker whether it is configured as `rocksdb` or as `plugin`, but only the `plugin`
        // options hold the library's path.
        let hasLibrary = savedOptions.options(type: "plugin", marker: marker)[BackendFactory.libraryOption] != nil
        let type = hasLibrary ? "plugin" : BackendRegistry.type(forMarker: marker) ?? "plugin"
        let leftover = makeBackendSpec(selection(type: type, marker: marker), directory)
        var files = leftover.files
        if files.isUnknown, try FolderMarker.type(of: directory.backendPath) == marker {
            // The backend does not declare its file names, so take them from the live store, which has the same type.
            files = .named(
                Set(try SystemDisk().entryNames(in: directory.backendPath).filter { !$0.hasPrefix(".backend") }))
        }
        return DataDirectory.Leftover(files: files) { () throws(StorageError) in try leftover.open(path) }
    }

    private func log(_ change: BackendChange) {
        let operation = change.isCompaction ? "compaction" : "backend change"
        var metadata: Logger.Metadata = ["from": "\(change.from)", "to": "\(change.to)"]
        switch change.state {
        case .running: logger.notice("\(operation) started", metadata: metadata)
        case .finished:
            metadata["bytes_before"] = "\(change.bytesBefore)"
            metadata["bytes_after"] = "\(change.bytesAfter ?? 0)"
            logger.notice("\(operation) finished", metadata: metadata)
        case .failed:
            metadata["error"] = "\(change.error ?? "")"
            logger.warning("\(operation) failed; no data was lost", metadata: metadata)
        }
    }
}
