/// Common mistakes in backends. Each raw value is advice that is shown with a failure. In that advice, "a write" means
/// `write` in a `ByteStore`, and `apply` in a C plugin or a `StorageBackend`.
enum Mistake: String, CaseIterable {
    case mishandledAbsentKey = """
        a read of an absent key must succeed without a value. Do not report it as an error, as an empty value, or \
        with the value of the next key
        """
    case mishandledBytes = """
        keys and values are binary, and valid only during the call. Copy what you keep, and do not treat them as \
        text that ends at a zero byte
        """
    case noOverwrite = "a write must replace the value of an existing key; a plain insert does not"
    case mishandledDelete = "a change without a value must remove the key, and is no error if the key is absent"
    case inexactKeyComparison = """
        keys are compared as bytes, in their whole length. Use a binary key type without a collation or a length \
        limit below 483 bytes
        """
    case truncatedValue =
        "a value of more than 1 MiB must be stored whole; check the size limit of its column or buffer"
    case wrongScanStart = """
        a scan must begin at the requested key, not at the first one. It includes the `start` of a ByteStore, but \
        excludes the key `after` of the other interfaces
        """
    case ignoredScanStop = "a scan must end as soon as its callback (`visit`) says so"
    case wrongScanOrder = """
        a scan must return keys in the order of memcmp, which compares unsigned bytes, whatever order they were \
        written in
        """
    case batchLimit = """
        a batch can have more than 100,000 changes. Do not truncate it, or exceed your library's limit of \
        parameters in one statement
        """
    case scanLimit = """
        a scan must continue until its callback stops it. If your query has a LIMIT or returns pages, request the \
        next one
        """
    case sharedBuffer = "reads run on several threads together, so they must not share a buffer, cursor or statement"
    case lostOnOpen = "opening must keep the existing data, and a write must not leave its changes only in memory"
    case noSync = "a write must sync its changes, and the directory of any new or renamed file, before it returns"
    case tornWrite = """
        a file is renamed or referred to before it is synced, or opening treats an interrupted last write as corruption
        """
    case notAtomic = "the batch is not atomic. Apply all its changes in one transaction, instead of committing each"
    case readsWait = "a read must not wait for a write's sync; do not share one lock or connection between them"
    case permanentError = """
        the store keeps failing after an error. If it must be reopened to recover, report the error as poisoned
        """

    /// Appends this mistake's advice to a failure message.
    func explaining(_ failure: String) -> String { "\(failure)\n  likely cause: \(rawValue)" }
}
