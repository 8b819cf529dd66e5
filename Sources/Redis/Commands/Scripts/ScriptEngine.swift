/// Runs the scripts of one database, one at a time.
///
/// A script that exceeds the interpreter's limits is stopped with a `CommandAbort`.
package protocol ScriptEngine: AnyObject {
    /// The script with this digest, if it is still cached in compiled form.
    func cachedScript(_ digest: Bytes) -> Script?

    /// Compiles the script.
    /// - Throws: `CommandError` if the script has a syntax error.
    func compile(_ script: Script, in context: CommandContext) throws

    /// Compiles the script if necessary, and runs it. An error in the script is returned as the reply rather than
    /// thrown, because the script's earlier writes must be kept. Errors that `ScriptRun.call` throws are rethrown.
    func run(_ run: ScriptRun) throws -> Reply
}

/// One execution of a script, and its access to the database.
package struct ScriptRun {
    package let script: Script
    package let keys: ArraySlice<Bytes>
    package let arguments: ArraySlice<Bytes>
    package let context: CommandContext
    let isReadOnly: Bool

    /// Runs a command for `redis.call`. Any thrown error must stop the script.
    package func call(_ arguments: [Bytes], version: ProtocolVersion) throws -> Reply {
        guard let command = try? CommandTable.resolve(arguments) else {
            let isKnown = CommandTable.command(named: arguments.first ?? []) != nil
            return .failure(
                isKnown
                    ? "ERR Wrong number of args calling Redis command from script"
                    : "ERR Unknown Redis command called from script")
        }
        guard !command.flags.contains(.noScript) else {
            return .failure("ERR This Redis command is not allowed from script")
        }
        guard !isReadOnly || !command.flags.contains(.write) else {
            return .failure("ERR Write commands are not allowed from read-only scripts.")
        }
        context.version = version
        return try context.call(command, arguments)
    }

    /// Returns the reply to `redis.acl_check_cmd`: whether the script may run the command.
    package func checkPermission(_ arguments: [Bytes]) -> Reply {
        guard let command = CommandTable.command(named: arguments.first ?? []) else {
            return .failure("ERR Invalid command passed to redis.acl_check_cmd()")
        }
        return .boolean(context.hasWritePermission || !command.flags.contains(.write))
    }

    /// Runs the script, and then restores the context's settings, such as the database that the script has selected.
    func perform(with engine: any ScriptEngine) throws -> Reply {
        let saved = (
            context.database, context.version, context.hasWritePermission, context.isOutsideTransactionOrScript
        )
        let encodesReplies = context.encodesReplies
        defer {
            (context.database, context.version, context.hasWritePermission, context.isOutsideTransactionOrScript) =
                saved
            context.encodesReplies = encodesReplies
        }
        (context.isOutsideTransactionOrScript, context.encodesReplies) = (false, false)
        if isReadOnly { context.hasWritePermission = false }
        return try engine.run(self)
    }
}
