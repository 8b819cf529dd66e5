/// The arguments of XREAD and XREADGROUP.
struct StreamReadOptions {
    private(set) var limit: Int = .max
    /// The BLOCK timeout in milliseconds; `nil` without BLOCK.
    private(set) var timeout: UInt64?
    /// The indices of the keys in the arguments. The keys are followed by one ID for each key.
    private(set) var keyIndices: Range<Int> = 0..<0
    private(set) var groupAndConsumer: (group: Bytes, consumer: Bytes)?
    private(set) var needsAcknowledgement: Bool = true

    init(_ arguments: [Bytes], allowsGroup: Bool, now: UInt64) throws {
        var rest: ArraySlice<Bytes> = arguments[1...]
        while keyIndices.isEmpty {
            switch rest.popFirst()?.keyword {
            case "count" where !rest.isEmpty:
                let count: Int64 = try rest.removeFirst().integer()
                limit = count > 0 ? Int(count) : .max
            case "block" where !rest.isEmpty:
                let milliseconds: Int64 = try rest.removeFirst().integer(
                    or: CommandError("timeout is not an integer or out of range"))
                guard milliseconds >= 0 else { throw CommandError("timeout is negative") }
                guard milliseconds <= .max - Int64(clamping: now) else { throw CommandError("timeout is out of range") }
                timeout = UInt64(milliseconds)
            case "streams" where !rest.isEmpty:
                guard rest.count.isMultiple(of: 2) else {
                    let (name, id): (String, String) = allowsGroup ? ("'xreadgroup'", ">") : ("XREAD", "$")
                    throw CommandError(
                        "Unbalanced \(name) list of streams: for each stream key an ID or '\(id)' must be specified.")
                }
                keyIndices = rest.startIndex..<rest.startIndex + rest.count / 2
            case "group" where rest.count >= 2:
                guard allowsGroup else { throw Self.groupOnlyOptionError("GROUP") }
                groupAndConsumer = (rest.removeFirst(), rest.removeFirst())
            case "noack":
                guard allowsGroup else { throw Self.groupOnlyOptionError("NOACK") }
                needsAcknowledgement = false
            default: throw CommandError.syntax
            }
        }
    }

    /// Builds the command's reply.
    /// - Parameter streamReplies: for each stream, its key and its entries.
    static func reply(_ streamReplies: [[Reply]], _ context: CommandContext) -> Reply {
        context.version == .resp3 ? .map(streamReplies.flatMap { $0 }) : .array(streamReplies.map(Reply.array))
    }

    private static func groupOnlyOptionError(_ name: String) -> CommandError {
        CommandError("The \(name) option is only supported by XREADGROUP. You called XREAD instead.")
    }
}
