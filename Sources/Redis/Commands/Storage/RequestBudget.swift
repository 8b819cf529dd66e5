/// Limits the work and memory of one command, transaction or script. Both are charged before they are used. They are
/// counted instead of measured, so that a request has the same result on every node and in every simulation.
///
/// Records, pages, tree items, scans and replies are charged where they are created. A command charges only for its own
/// loops and copies.
package final class RequestBudget {
    /// The units of work between calls to `RecordSource.checkMayContinue`. Reporting at intervals keeps a charge as
    /// cheap as an addition.
    private static let reportInterval = 100_000

    private let source: any RecordSource
    private let workLimit: Int
    private let defaultMemoryLimit: Int
    private var memoryLimit: Int
    /// The work of the whole group commit.
    package private(set) var totalWork = 0
    private var workBeforeRequest = 0
    private var workAtNextCheck = 0
    /// The memory that is charged until the request ends.
    private var requestBytes = 0
    /// The memory that is charged until the next command starts.
    private var commandBytes = 0

    init(source: any RecordSource, limits: CommandLimits) {
        self.source = source
        workLimit = limits.workUnits
        memoryLimit = limits.memoryBytes
        defaultMemoryLimit = limits.memoryBytes
    }

    func beginRequest() {
        (workBeforeRequest, requestBytes, commandBytes, memoryLimit) = (totalWork, 0, 0, defaultMemoryLimit)
    }
    func beginCommand() { commandBytes = 0 }

    // MARK: Work

    /// Charges work.
    /// - Parameter units: see `Work`.
    /// - Throws: `CommandAbort` if the limit is exceeded, or the error with which the source interrupts the group
    ///   commit.
    @inline(__always)
    package func spend(_ units: Int) throws {
        totalWork += units
        if totalWork > workAtNextCheck { try checkWork() }
    }

    /// Charges work that the client did not request. It counts towards the group commit's total, but cannot make the
    /// request fail.
    func spendOutsideRequest(_ units: Int) {
        totalWork += units
        workBeforeRequest += units
    }

    private func checkWork() throws {
        guard totalWork - workBeforeRequest <= workLimit else { throw CommandAbort.tooMuchWork }
        try source.checkMayContinue(totalWork: totalWork)
        workAtNextCheck = totalWork + min(Self.reportInterval, workLimit - (totalWork - workBeforeRequest))
    }

    // MARK: Memory

    /// Lowers the memory limit for the current request.
    package func limitMemory(to bytes: Int) { memoryLimit = bytes }

    /// Charges memory until the next command starts.
    func chargeCommandMemory(_ bytes: Int) throws {
        commandBytes += bytes
        guard requestBytes + commandBytes <= memoryLimit else { throw CommandAbort.tooMuchMemory(limit: memoryLimit) }
    }

    /// Charges memory for an element that the command collects, including the element's slots in two arrays or a hash
    /// table. The charge lasts until the next command starts.
    func chargeCommandMemory(element: Bytes) throws {
        try chargeCommandMemory(Footprint.elementReferences + Footprint.of(element))
    }

    /// Charges memory until the request ends. A negative number releases that many bytes.
    func chargeRequestMemory(_ bytes: Int) throws {
        requestBytes += bytes
        try chargeCommandMemory(0)
    }

    /// Runs `body`, and then releases the memory that it charged with `chargeCommandMemory`.
    func withTemporaryMemory<Result>(_ body: () throws -> Result) rethrows -> Result {
        let before = commandBytes
        defer { commandBytes = before }
        return try body()
    }

    // MARK: Sorting

    /// Sorts the elements, and charges the work and memory.
    /// - Parameter length: the number of bytes that a comparison may examine.
    func sorted<Element>(
        _ elements: some Collection<Element>, length: (Element) -> Int, by precedes: (Element, Element) -> Bool
    ) throws -> [Element] {
        let rounds = Int.bitWidth - elements.count.leadingZeroBitCount
        try spend(rounds * elements.reduce(0) { $0 + Work.step + length($1) / 2 })
        try chargeCommandMemory(elements.count * MemoryLayout<Element>.stride * 3 / 2)
        return elements.sorted(by: precedes)
    }
}

/// The costs of operations. They are estimates, in units of roughly a nanosecond of optimized code.
enum Work {
    /// Visiting, comparing or skipping one element.
    static let step = 30
    /// Creating and releasing one array, argument or reply.
    static let perValue = 60
    /// Using a hash table or a record that is in memory.
    static let lookup = 150
    /// Changing a page, or starting a command.
    static let edit = 400
    /// Fetching a record or key from the replica.
    static let read = 1_500
    /// Starting a scan of the replica, which may sort its unflushed writes.
    static let scan = 100_000

    static func copying(_ bytes: Int) -> Int { bytes / 8 }
    /// Sending a reply, which copies it several times into memory that has to be mapped first.
    static func sending(_ bytes: Int) -> Int { 2 * bytes }
    /// Running a loop that handles each byte separately.
    static func bytewiseLoop(_ bytes: Int) -> Int { 2 * bytes }
    /// Matching a pattern. Each step compares one element of the pattern, which takes several branches.
    static func matching(_ steps: Int) -> Int { 10 * steps }
    /// Computing a cryptographic hash.
    static func hashing(_ bytes: Int) -> Int { 8 * bytes }
}

/// The approximate sizes of values in memory, in bytes.
enum Footprint {
    /// The header of an array, and the allocator's overhead.
    static let array = 48
    /// The references that hold an element while it is collected into a reply.
    static let elementReferences = 48
    /// The key and the bookkeeping of a record or page.
    static let record = 256

    static func of(_ bytes: Bytes) -> Int { bytes.isEmpty ? 0 : array + bytes.count }
}

extension CommandAbort {
    package static let tooMuchWork = overLimit("needs more work than one request may do")
    package static let replyTooLong = overLimit("returns more than \(CommandLimits.maximumReplyBytes) bytes")

    package static func tooMuchMemory(limit: Int) -> CommandAbort {
        overLimit("needs more than \(limit) bytes of memory")
    }

    static func checkReply(size: Int) throws {
        if size > CommandLimits.maximumReplyBytes { throw replyTooLong }
    }
}
