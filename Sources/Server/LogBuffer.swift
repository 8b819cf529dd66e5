/// The log lines that are waiting to be written. A full buffer drops the newest lines, and drops ordinary lines before
/// audit records.
struct LogBuffer {
    private typealias Entry = (number: Int, line: [UInt8])

    private let capacityBytes: Int
    private var ordinaryLines: [Entry] = []
    private var auditLines: [Entry] = []
    private var ordinaryBytes = 0
    private var auditBytes = 0
    private var appendedLineCount = 0

    init(capacityBytes: Int) { self.capacityBytes = capacityBytes }

    var isEmpty: Bool { ordinaryLines.isEmpty && auditLines.isEmpty }

    /// Adds a line. If the buffer is full, an audit record evicts the newest ordinary lines.
    /// - Returns: the number of lines that were dropped, which may include `line` itself.
    mutating func append(_ line: [UInt8], isAudit: Bool) -> Int {
        guard line.count + auditBytes + (isAudit ? 0 : ordinaryBytes) <= capacityBytes else { return 1 }
        appendedLineCount += 1
        guard isAudit else {
            ordinaryLines.append((appendedLineCount, line))
            ordinaryBytes += line.count
            return 0
        }
        auditLines.append((appendedLineCount, line))
        auditBytes += line.count
        var dropped = 0
        while ordinaryBytes + auditBytes > capacityBytes, let last = ordinaryLines.popLast() {
            ordinaryBytes -= last.line.count
            dropped += 1
        }
        return dropped
    }

    /// Removes all lines, and returns them in the order of their arrival.
    mutating func takeAll() -> [[UInt8]] {
        defer { self = LogBuffer(capacityBytes: capacityBytes) }
        return (ordinaryLines + auditLines).sorted { $0.number < $1.number }.map(\.line)
    }
}
