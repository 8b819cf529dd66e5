/// Commands on whole numbered databases.
enum DatabaseCommands {
    static let all = [
        Command("dbsize", 1, [.longRunning, .incremental]) { _, context in
            if CensusStep.isRequested(context) { return .encoded(try CensusStep(context).encoded) }
            var count = 0
            try KeyWalk.visitAll(context) { count += $0.count }
            return .count(count)
        },
        Command("flushdb", -1, .removal) { try flush($1.database, $0, $1) },
        Command("flushall", -1, .removal) { try flush(nil, $0, $1) },
        Command("swapdb", 3, .write, swap),
    ]

    /// Runs FLUSHDB or FLUSHALL. ASYNC and SYNC are the same: the keys disappear immediately, and their space is
    /// reclaimed in the background.
    /// - Parameter database: `nil` for all databases.
    private static func flush(_ database: Int?, _ arguments: [Bytes], _ context: CommandContext) throws
        -> Reply
    {
        guard arguments.count == 1 || arguments.count == 2 && ["async", "sync"].contains(arguments[1].keyword) else {
            throw CommandError.syntax
        }
        for number in 0..<CommandLimits.databaseCount where number == database ?? number {
            try context.keyspace.flush(number)
        }
        // Record the flush if a script ran it. `encodesReplies` is false only inside a script.
        if !context.encodesReplies { context.scriptFlushes.insert(database) }
        return .ok
    }

    private static func swap(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        for (argument, name) in zip(arguments[1...], ["first", "second"])
        where argument.asInteger.flatMap(Int32.init(exactly:)) == nil {
            throw CommandError("invalid \(name) DB index")
        }
        let (first, second) = (try arguments[1].databaseNumber(), try arguments[2].databaseNumber())
        if first != second { try context.keyspace.swap(first, second) }
        return .ok
    }
}
