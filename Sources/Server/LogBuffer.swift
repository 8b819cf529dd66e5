/// The log lines that are waiting to be written. A full buffer drops the newest lines, and drops ordinary lines before
/// audit records.
struct LogBuffer {
    private typealias Entry = (number: Int, line: [UInt8])

    private let capacity: Int
    private var ordinary: [Entry] = []
    private var audit: [Entry] = []
    private var ordinaryBytes = 0
    private var auditBytes = 0
    private var appended = 0

    /// - Parameter capacity: in bytes.
    init(capacity: Int) { self.capacity = capacity }

    var isEmpty: Bool { ordinary.isEmpty && audit.isEmpty }

    /// Adds a line. If the buffer is full, an audit record evicts the newest ordinary lines.
    /// - Returns: the number of lines that were dropped, which may include `line` itself.
    mutating func append(_ line: [UInt8], isAudit: Bool) -> Int {
        guard line.count + auditBytes + (isAudit ? 0 : ordinaryBytes) <= capacity else { return 1 }
        appended += 1
        guard isAudit else {
            ordinary.append((appended, line))
            ordinaryBytes += line.count
            return 0
        }
        audit.append((appended, line))
        auditBytes += line.count
        var dropped = 0
        while ordinaryBytes + auditBytes > capacity, let last = ordinary.popLast() {
            ordinaryBytes -= last.line.count
            dropped += 1
        }
        return dropped
    }

    /// Removes all lines, and returns them in the order of their arrival.
    mutating func takeAll() -> [[UInt8]] {
        defer { self = LogBuffer(capacity: capacity) }
        return (ordinary + audit).sorted { $0.number < $1.number }.map(\.line)
    }
}
