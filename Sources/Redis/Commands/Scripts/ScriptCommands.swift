import KVProtocols

/// EVAL and SCRIPT. Each script is a record whose value is its text, so EVALSHA works after a failover.
enum ScriptCommands {
    static let all = [
        Command("eval", -3, flags, keys: .counted(at: 2)) {
            try evaluate($0, $1, isReadOnly: false, resolveScript: compileAndStore)
        },
        Command("eval_ro", -3, flags, keys: .counted(at: 2)) {
            try evaluate($0, $1, isReadOnly: true, resolveScript: compileAndStore)
        },
        Command("evalsha", -3, flags, keys: .counted(at: 2)) { try evaluateStored($0, $1, isReadOnly: false) },
        Command("evalsha_ro", -3, flags.subtracting(.mayWrite), keys: .counted(at: 2)) {
            try evaluateStored($0, $1, isReadOnly: true)
        },
        Command("script", -2, flags, runSubcommand),
    ]

    private static let flags: Command.Flags = [.mayWrite, .longRunning, .noScript]
    private static let noScriptError = CommandError(code: "NOSCRIPT", "No matching script. Please use EVAL.")

    private static func engine(of context: CommandContext) throws -> any ScriptEngine {
        guard let engine = context.environment.scriptEngine else { throw CommandError("scripting is not available") }
        return engine
    }

    // MARK: Running

    private static func evaluate(
        _ arguments: [Bytes], _ context: CommandContext, isReadOnly: Bool,
        resolveScript: (Bytes, CommandContext) throws -> Script
    ) throws -> Reply {
        let keyCount = try arguments[2].integer()
        guard keyCount <= arguments.count - 3 else {
            throw CommandError("Number of keys can't be greater than number of args")
        }
        guard keyCount >= 0 else { throw CommandError("Number of keys can't be negative") }
        let script = try resolveScript(arguments[1], context)
        guard !isReadOnly || !script.hasShebang || script.isReadOnly else {
            return .failure("ERR Can not execute a script with write flag using *_ro command.")
        }
        let run = ScriptRun(
            script: script, keys: arguments[3..<3 + Int(keyCount)], arguments: arguments[(3 + Int(keyCount))...],
            context: context, isReadOnly: isReadOnly || script.isReadOnly)
        return try run.perform(with: engine(of: context))
    }

    /// Compiles the script of an EVAL, and stores it if possible.
    private static func compileAndStore(_ text: Bytes, _ context: CommandContext) throws -> Script {
        let script = try compile(text, context)
        let key = try context.keyspace.scriptKey(script.digest)
        let isDiskFull = context.keyspace.isFullDiskMode
        if try context.keyspace.useScript(at: key) != text, context.hasWritePermission, !isDiskFull,
            text.count <= context.limits.valueBytes
        {
            try context.keyspace.storeExpiringScript(text, at: key)
        }
        return script
    }

    private static func compile(_ text: Bytes, _ context: CommandContext) throws -> Script {
        try context.budget.spend(Work.hashing(text.count))
        let (engine, digest) = (try engine(of: context), SHA1.hexDigest(text))
        if let script = engine.cachedScript(digest) { return script }
        let script = try Script(text, digest: digest)
        try engine.compile(script, in: context)
        return script
    }

    private static func evaluateStored(_ arguments: [Bytes], _ context: CommandContext, isReadOnly: Bool) throws
        -> Reply
    {
        guard arguments[1].count == 40 else { throw noScriptError }
        return try evaluate(arguments, context, isReadOnly: isReadOnly) { requestedDigest, context in
            guard let script = try storedScript(requestedDigest, context) else { throw noScriptError }
            return script
        }
    }

    /// Looks up a script by its digest. The stored record decides whether a script exists, because the `ScriptEngine`'s
    /// cache does not see SCRIPT FLUSH or rollbacks. A corrupt record is treated as missing, so that clients send the
    /// script again.
    private static func storedScript(_ requestedDigest: Bytes, _ context: CommandContext) throws -> Script? {
        guard requestedDigest.count == 40 else { return nil }
        let digest = requestedDigest.map { $0 &- 0x41 < 6 ? $0 | 0x20 : $0 }
        guard digest.allSatisfy({ $0 &- 0x30 < 10 || $0 &- 0x61 < 6 }),
            let text = try context.keyspace.useScript(at: context.keyspace.scriptKey(digest))
        else { return nil }
        if let script = context.environment.scriptEngine?.cachedScript(digest) { return script }
        try context.budget.spend(Work.hashing(text.count))
        return SHA1.hexDigest(text) == digest ? try Script(text, digest: digest) : nil
    }

    // MARK: SCRIPT

    private static func runSubcommand(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        switch (arguments[1].keyword, arguments.count) {
        case ("load", 3): return try load(arguments[2], context)
        case ("exists", 3...):
            return .array(try arguments[2...].map { .count(try storedScript($0, context) == nil ? 0 : 1) })
        case ("flush", _): return try flush(arguments, context)
        // Commands run one at a time, so any script has ended by now.
        case ("kill", 2): throw CommandError(code: "NOTBUSY", "No scripts in execution right now.")
        case ("help", 2): return .array(help.map(Reply.simple))
        case ("load", _), ("exists", _), ("kill", _), ("help", _):
            throw CommandError.arity("script|\(arguments[1].keyword)")
        default: throw CommandError.unknownSubcommand(arguments)
        }
    }

    private static func load(_ text: Bytes, _ context: CommandContext) throws -> Reply {
        guard context.hasWritePermission else { throw CommandError.noPermission("script|load") }
        try context.keyspace.checkValueLength(text.count)
        let digest = try compile(text, context).digest
        let (key, value) = (try context.keyspace.scriptKey(digest), RecordSet.Value(text))
        if try context.keyspace.records.get(key) != value { try context.keyspace.records.put(key, value) }
        return .bulk(digest)
    }

    private static func flush(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        guard context.hasWritePermission else { throw CommandError.noPermission("script|flush") }
        guard arguments.count == 2 || arguments.count == 3 && ["sync", "async"].contains(arguments[2].keyword) else {
            throw CommandError("SCRIPT FLUSH only support SYNC|ASYNC option")
        }
        try context.keyspace.flushScripts()
        return .ok
    }

    private static let help = [
        "SCRIPT <subcommand> [<arg> ...]. Subcommands are:",
        "EXISTS <sha1> [<sha1> ...]",
        "    Report which of the scripts are stored.",
        "FLUSH [ASYNC|SYNC]",
        "    Delete all stored scripts.",
        "KILL",
        "    Return NOTBUSY. A script that exceeds its time limit is stopped automatically.",
        "LOAD <script>",
        "    Store a script permanently, and return its SHA-1 digest.",
        "HELP",
        "    Print this help.",
    ]
}
