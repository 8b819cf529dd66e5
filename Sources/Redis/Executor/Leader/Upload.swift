import KVOperations
import KVRedisCommands

/// Collects the parts of a message that is too long to be sent in one piece. Only one upload is in progress at a time,
/// which bounds the memory for parts.
struct Upload {
    enum Progress {
        case incomplete
        case complete([Bytes])
        case rejected(OperationRejection)
    }

    /// Milliseconds after which an upload without a new part is dropped.
    private static let idleTimeout: UInt64 = 10_000

    /// The listener, the lane and the ID of the upload in progress; `nil` if there is none.
    private var source: (sender: UInt64, isRead: Bool, id: UInt64)?
    private var parts: [Bytes] = []
    private var expiresAt: UInt64 = 0

    mutating func dropIfIdle(now: UInt64) { if source != nil, now >= expiresAt { self = Upload() } }

    mutating func add(_ part: MessagePart, from sender: UInt64, now: UInt64) -> Progress {
        if part.index == 0 {
            // A listener sends reads and writes on separate lanes. A new upload replaces the one in progress if both
            // come from the same lane, which has abandoned the older one. A write also replaces any listener's read,
            // because reads must not block writes. Other new uploads are rejected.
            if let source, source.isRead == part.isReadBatch ? source.sender != sender : part.isReadBatch {
                return .rejected(.overloaded)
            }
            (source, parts) = ((sender, part.isReadBatch, part.uploadID), [])
        }
        guard source?.sender == sender, source?.id == part.uploadID, part.index == parts.count else {
            return .rejected(.timeout)
        }
        parts.append(part.bytes)
        expiresAt = now + Self.idleTimeout
        guard part.isLast else { return .incomplete }
        return .complete(exchange(&self, with: Upload()).parts)
    }
}
