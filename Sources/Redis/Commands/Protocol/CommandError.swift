/// An error reply. The command changes nothing, and the enclosing transaction or script continues.
package struct CommandError: Error, Hashable, Sendable {
    /// The error text, which starts with the error code.
    package let message: String

    /// An error with the code `ERR`.
    package init(_ text: String) { message = "ERR " + text }
    package init(code: String, _ text: String) { message = code + " " + text }

    package var reply: Reply { .failure(message) }

    package static let syntax = CommandError("syntax error")
    package static let notAnInteger = CommandError("value is not an integer or out of range")
    package static let notAFloat = CommandError("value is not a valid float")
    package static let notPositive = CommandError("value is out of range, must be positive")
    package static let noSuchKey = CommandError("no such key")
    package static let databaseOutOfRange = CommandError("DB index is out of range")
    package static let wrongType = CommandError(
        code: "WRONGTYPE", "Operation against a key holding the wrong kind of value")

    package static func arity(_ name: String) -> CommandError {
        CommandError("wrong number of arguments for '\(name)' command")
    }

    package static func unknownSubcommand(_ arguments: [Bytes]) -> CommandError {
        let (command, subcommand) = (arguments.first ?? [], arguments.dropFirst().first ?? [])
        return CommandError("unknown subcommand '\(subcommand.excerpt)'. Try \(command.keyword.uppercased()) HELP.")
    }

    package static func corrupt(_ key: Bytes) -> CommandError {
        CommandError("the stored value of '\(key.excerpt)' is corrupt; delete the key or restore it from a backup")
    }

    package static func noPermission(_ name: String) -> CommandError {
        CommandError(code: "NOPERM", "this token has no permissions to run the '\(name)' command")
    }
}

/// Aborts a whole command, transaction or script with an error reply, and discards all its writes. Scripts cannot catch
/// this error.
package struct CommandAbort: Error, Hashable, Sendable {
    package let error: CommandError
    /// Whether the cause is an exceeded limit on writes. The limits on writes are lower on a full disk.
    package private(set) var exceedsWriteLimit = false

    package init(_ error: CommandError) { self.error = error }

    /// An error for an oversized argument or value. The error aborts the whole transaction: Redis would accept the
    /// value, so clients do not expect a transaction in which only this command has failed.
    package static func tooLarge(_ text: String) -> CommandAbort {
        CommandAbort(CommandError("\(text); nothing was changed"))
    }

    /// An error for a command that exceeds a resource limit.
    /// - Parameter excess: the text that follows "the command" in the message.
    package static func overLimit(_ excess: String) -> CommandAbort {
        CommandAbort(CommandError("the command \(excess); nothing was changed. Split it into smaller commands"))
    }

    /// An error for a command that exceeds a limit on writes.
    /// - Parameter limit: the exceeded limit, including its unit.
    static func overWriteLimit(_ limit: String) -> CommandAbort {
        var abort = overLimit("writes more than \(limit)")
        abort.exceedsWriteLimit = true
        return abort
    }
}
