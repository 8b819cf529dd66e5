import FoundationEssentials
import Glibc
import KVConfiguration
import KVHTTP
import KVLimits
import KVNode
import KVOperations
import KVProtocols
import KVService
import Logging
import NIOCore
import ServiceLifecycle

#if Redis
import KVRedisCommands
import KVRedisExecutor
import KVRedisLua
import KVRedisServer
#endif

/// A node's Redis listeners and its Redis executor. The executor runs even if the node has no listeners, because the
/// node may be the leader of partitions that hold Redis data.
struct RedisAssembly {
    typealias ApplicationFactory = @Sendable (any ApplicationHost) -> any PartitionApplication

    private(set) var listeners: [any Service] = []
    private(set) var metrics: KeyService.FrontEndMetrics = { ([], []) }

    #if Redis
    static func applicationFactory(_ limits: LimitsConfiguration) -> ApplicationFactory? {
        var scriptLimits: LuaEngine.Limits = LuaEngine.Limits()
        scriptLimits.timeoutMilliseconds = UInt64(limits.redisScriptTimeout.milliseconds)
        var settings = RedisApplication.Settings(makeScriptEngine: { [scriptLimits] in LuaEngine(limits: scriptLimits) }
        )
        // Tests set tiny pages, so that the page trees of Redis values split and merge even in short runs. The stored
        // format does not depend on the page size.
        if let bytes = ProcessInfo.processInfo.environment["TEST_REDIS_PAGE_BYTES"].flatMap({ Int($0) }) {
            settings.limits.pageBytes = min(max(bytes, 16), 8 << 10)
        }
        return { [settings] in RedisApplication(host: $0, settings: settings, seed: .random(in: .min ... .max)) }
    }

    init(
        _ configuration: NodeConfiguration, valueBytes: Int, budget: ResourceBudget, node: Node,
        security: ServerSecurity, sampler: RequestSampler,
        loops: any EventLoopGroup,
        logger: Logger
    ) throws {
        guard !configuration.redis.isEmpty else { return }
        let sharedMetrics = ListenerMetrics(maximumConnections: budget.maximumRedisConnections, sampler: sampler)
        metrics = { (sharedMetrics.counters, sharedMetrics.gauges) }
        listeners = configuration.redis.map { redis in
            let settings = ListenerSettings(
                host: redis.listen.host, port: redis.listen.port, address: redis.advertise.description,
                database: redis.database, timeoutMilliseconds: UInt64(redis.timeout.milliseconds),
                maximumValueBytes: valueBytes, maximumConnections: budget.maximumRedisConnections,
                maximumBufferBytes: budget.memory.redisBufferBytes)
            return RedisServer(
                settings, node: node, certificates: security.certificates, access: security.access,
                metrics: sharedMetrics,
                audit: security.audit, loop: loops.next(), logger: logger
            ) { HTTPServerError(host: settings.host, port: settings.port, errno: $0) }
        }
    }
    #else
    static func applicationFactory(_ limits: LimitsConfiguration) -> ApplicationFactory? { nil }

    init(
        _ configuration: NodeConfiguration, valueBytes: Int, budget: ResourceBudget, node: Node,
        security: ServerSecurity, sampler: RequestSampler,
        loops: any EventLoopGroup,
        logger: Logger
    ) throws {
        guard !configuration.redis.isEmpty else { return }
        throw StorageError(
            .invalid, "this binary was built without the Redis trait; rebuild it, or remove \"redis\" from the node")
    }
    #endif
}
