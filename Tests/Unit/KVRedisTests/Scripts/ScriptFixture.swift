#if Redis
import KVRedisCommands
import KVRedisLua

extension MemoryDatabase {
    /// The default time limit is long, so that a busy machine does not fail a test.
    static func withLua(milliseconds: UInt64 = 60_000, _ adjust: (inout LuaEngine.Limits) -> Void = { _ in })
        -> MemoryDatabase
    {
        var limits = LuaEngine.Limits()
        limits.timeoutMilliseconds = milliseconds
        adjust(&limits)
        let database = MemoryDatabase()
        database.scriptEngine = LuaEngine(limits: limits)
        return database
    }

    @discardableResult
    func lua(_ script: String) -> Reply { self("eval", script, 0) }

    /// The text of the error with which the script fails.
    func luaError(_ script: String) -> String {
        guard case .error(let text) = lua(script) else { return "no error" }
        return text.text
    }
}

func scriptDigest(_ script: String) -> String { SHA1.hexDigest(Array(script.utf8)).text }
#endif
