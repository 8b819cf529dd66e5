#if Redis
import CLua
import KVProtocols
package import KVRedisCommands

/// Runs scripts in a sandboxed Lua 5.1 interpreter. Use it from one thread at a time, with a stack of 8 MiB.
package final class LuaEngine: ScriptEngine {
    package struct Limits: Sendable {
        /// The limit on elapsed time, which the scripts of one transaction share.
        package var timeoutMilliseconds: UInt64 = 5_000
        /// A lower time limit for clients with read-only tokens, because their scripts delay the database's writes.
        package var readOnlyTimeoutMilliseconds: UInt64 = 1_000
        /// The memory limit of one script, including its arguments and its reply.
        package var memoryBytes = 64 << 20
        /// When the interpreter uses more memory than this, it is replaced with a new one. Scripts are then compiled
        /// again when they are next used.
        package var cacheBytes = 8 << 20

        package init() {}
    }

    private let limits: Limits
    private let host = LuaHost()
    private var sandbox: OpaquePointer?
    /// The compiled scripts by SHA-1 digest. `function` identifies the compiled code in the sandbox.
    private var compiledScripts: [Bytes: (script: Script, function: Int32)] = [:]
    /// The total size of the source text of the compiled scripts.
    private var sourceBytes = 0
    /// The command or transaction to which `deadline` applies.
    private weak var timedContext: CommandContext?
    /// When the running script is stopped, in nanoseconds on the clock of `kv_lua_now`.
    private var deadline: UInt64 = 0
    private var timeLimitMilliseconds: UInt64 = 0

    package convenience init() { self.init(limits: Limits()) }
    package init(limits: Limits) { self.limits = limits }

    deinit { close() }

    package func cachedScript(_ digest: Bytes) -> Script? { compiledScripts[digest]?.script }

    package func compile(_ script: Script, in context: CommandContext) throws {
        _ = try function(for: script, in: context)
    }

    package func run(_ run: ScriptRun) throws -> Reply {
        let (sandbox, function) = try function(for: run.script, in: run.context)
        host.begin(run)
        let outcome = kv_lua_run(sandbox, budget(for: run.context), function, run.context.keyspace.random.next())
        let values = try finish(outcome)
        // Garbage collection does not release everything, for example a stack that has grown.
        if kv_lua_memory(sandbox) > limits.cacheBytes + limits.memoryBytes / 4 { close() }
        guard outcome == .failed else { return values.first ?? .null }
        guard values.count == 3, case .integer(let line) = values[2] else {
            return .error(values.first?.argument ?? [])
        }
        let location = " script: \(run.script.digest.text), on \(values[1].argument.text):\(line)."
        return .error(values[0].argument + location.utf8)
    }

    private func function(for script: Script, in context: CommandContext) throws -> (OpaquePointer, Int32) {
        if let sandbox, let cachedScript = compiledScripts[script.digest] { return (sandbox, cachedScript.function) }
        if let sandbox, kv_lua_memory(sandbox) + sourceBytes > limits.cacheBytes { close() }
        guard let sandbox = sandbox ?? kv_lua_open(host.callbacks) else {
            throw CommandAbort(CommandError(code: "OOM", "the node has no memory to run scripts; nothing was changed"))
        }
        self.sandbox = sandbox
        var function: Int32 = 0
        let outcome = script.body.withUnsafeBufferPointer {
            kv_lua_compile(sandbox, budget(for: context), $0.baseAddress, $0.count, &function)
        }
        if let message = try finish(outcome).first {
            throw CommandError("Error compiling script (new function): \(message.argument.text)")
        }
        compiledScripts[script.digest] = (script, function)
        sourceBytes += script.body.endIndex
        return (sandbox, function)
    }

    private func budget(for context: CommandContext) -> KVLuaBudget {
        if timedContext !== context {
            timedContext = context
            let isReadOnlyToken: Bool = context.environment.cursors.isServingReadOnlyToken
            timeLimitMilliseconds = min(
                limits.timeoutMilliseconds, isReadOnlyToken ? limits.readOnlyTimeoutMilliseconds : .max)
            deadline = kv_lua_now() + timeLimitMilliseconds * 1_000_000
        }
        return KVLuaBudget(deadline: deadline, memory: limits.memoryBytes)
    }

    /// Returns the values that the sandbox sent, or throws an error that explains why the script was stopped.
    private func finish(_ outcome: KVLuaOutcome) throws -> [Reply] {
        let (values, failure) = host.end()
        if outcome == .finished || outcome == .failed { return values }
        close()
        if let failure { throw failure }
        let exceededLimit =
            outcome == .outOfTime
            ? "ran for more than \(timeLimitMilliseconds) ms" : "used more than \(limits.memoryBytes) bytes of memory"
        throw CommandAbort(
            CommandError(code: "BUSY", "the script \(exceededLimit) and was stopped; nothing was changed"))
    }

    private func close() {
        if let sandbox { kv_lua_close(sandbox) }
        (sandbox, compiledScripts, sourceBytes) = (nil, [:], 0)
    }
}
#endif
