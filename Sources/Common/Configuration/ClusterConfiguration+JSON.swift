package import KVProtocols

extension ClusterConfiguration {
    /// The effective configuration as JSON, with explicit values, fields in a fixed order, and a trailing newline.
    /// Loading this text produces an equal configuration.
    public var json: String { json(hidingSecretsOf: []) }

    /// Like `json`, but masks the secret options of these backends, for printing. This loads the libraries of plugins.
    package func json(hidingSecretsOf backends: [BackendFactory]) -> String {
        JSONNode.Value.members([
            ("cluster", clusterJSON),
            ("controller", controller?.jsonValue(backends) ?? .members([("embedded", .boolean(true))])),
            ("nodes", .list(nodes.map { $0.jsonValue(backends, sharedLimits: sharedLimits) })),
        ]).printed() + "\n"
    }

    private var clusterJSON: JSONNode.Value { clusterJSON(allowingBootstrap: allowBootstrap, limits: sharedLimits) }

    /// The `cluster` section, with the given values in place of the configured `allow_bootstrap` and `limits`.
    /// - Parameter allowBootstrap: `nil` omits the setting.
    func clusterJSON(allowingBootstrap allowBootstrap: Bool?, limits: [String: Int]) -> JSONNode.Value {
        let security = securityDirectory.map { [("security_folder", JSONNode.Value.string($0))] } ?? []
        let bootstrap = allowBootstrap.map { [("allow_bootstrap", JSONNode.Value.boolean($0))] } ?? []
        // Omit newer settings that have their default values, because joining nodes inherit this object, and older
        // releases reject unknown keys.
        let isolation: [(String, JSONNode.Value)] = isolateZones ? [("isolate_zones", .boolean(true))] : []
        var optional: [(String, JSONNode.Value)] = security + bootstrap + isolation
        if timeoutScale != 1 { optional.append(("timeout_scale", .int(timeoutScale))) }
        if !allowedOrigins.isEmpty { optional.append(("allowed_origins", .list(allowedOrigins.map { .string($0) }))) }
        if !limits.isEmpty {
            optional.append(("limits", .members(limits.sorted { $0.key < $1.key }.map { ($0.key, .int($0.value)) })))
        }
        return .members(
            [
                ("name", .string(name)),
                ("partitions", .int(partitions)),
                (
                    "replication",
                    .members([
                        ("replicas", .int(policy.replicas)), ("write_quorum", .int(policy.write)),
                        ("read_quorum", .int(policy.read)),
                    ])
                ),
                ("heartbeat_ms", .milliseconds(heartbeat)),
                ("fail_after_ms", .milliseconds(failAfter)),
                ("replace_after_ms", .milliseconds(replaceAfter)),
                ("bootstrap_wait_ms", .milliseconds(bootstrapWait)),
                ("allow_insecure_network", .boolean(allowInsecureNetwork)),
                ("allow_volatile_storage", .boolean(allowVolatileStorage)),
                ("verify_reads", .boolean(verifyReads)),
                ("hosts", .list(hosts.map { .string($0) })),
            ] + optional)
    }
}

extension ControllerConfiguration {
    fileprivate func jsonValue(_ backends: [BackendFactory]) -> JSONNode.Value {
        .members([
            ("listen", .string(listen.description)),
            ("advertise", .string(advertise.description)),
            ("public_url", .string(publicURL)),
            ("backend", backend.jsonValue(backends)),
            ("log", log.jsonValue),
        ])
    }
}

extension NodeConfiguration {
    fileprivate func jsonValue(_ backends: [BackendFactory], sharedLimits shared: [String: Int]) -> JSONNode.Value {
        var members: [(String, JSONNode.Value)] = [
            ("name", .string(name)),
            ("listen", .string(listen.description)),
            ("peer_listen", .string(peerListen.description)),
            ("advertise", .string(advertise.description)),
            ("peer_advertise", .string(peerAdvertise.description)),
            ("public_url", .string(publicURL)),
        ]
        if let control {
            members += [
                ("control_listen", .string(control.listen.description)),
                ("control_advertise", .string(control.advertise.description)),
                ("control_url", .string(control.publicURL)),
            ]
        }
        if !redis.isEmpty { members.append(("redis", .list(redis.map(\.jsonValue)))) }
        if !zone.isEmpty { members.append(("zone", .string(zone))) }
        if let httpThreads { members.append(("http_threads", .int(httpThreads))) }
        members += [
            ("weight", .integer(Int64(weight))), ("backend", backend.jsonValue(backends)),
            ("limits", limits.jsonValue(inheritsStreams: shared["max_streams"] != nil)),
            ("log", log.jsonValue),
        ]
        return .members(members)
    }
}

extension RedisConfiguration {
    fileprivate var jsonValue: JSONNode.Value {
        .members([
            ("listen", .string(listen.description)), ("advertise", .string(advertise.description)),
            ("database", .string(database)), ("timeout_ms", .milliseconds(timeout)),
        ])
    }
}

extension BackendConfiguration {
    /// The names of the options whose values must be masked. They include the options that a plugin rejects, because
    /// such an option may be a secret with a misspelled name.
    private func secretNames(of factory: BackendFactory) -> Set<String> {
        let declared: Set<String> = factory.secretNames(among: options)
        guard library != nil, options.count > 1, let description = try? factory.describe(options) else {
            return declared
        }
        return declared.union(factory.rejectedOptions(options, description).map(\.name))
    }

    fileprivate func jsonValue(_ backends: [BackendFactory]) -> JSONNode.Value {
        let secrets: Set<String> = backends.first { $0.type == type }.map(secretNames) ?? []
        let maskedOptions = options.masking(secrets).filter { library == nil || $0.key != BackendFactory.libraryOption }
        let options = maskedOptions.sorted { $0.key < $1.key }.map { name, option -> (String, JSONNode.Value) in
            switch option {
            case .string(let value): (name, .string(value))
            case .integer(let value): (name, .integer(value))
            case .number(let value): (name, .number(value))
            case .boolean(let value): (name, .boolean(value))
            }
        }
        var members: [(String, JSONNode.Value)] = [("type", .string(type)), ("path", .string(path))]
        if let library { members.append((BackendFactory.libraryOption, .string(library))) }
        members.append(("options", .members(options)))
        return .members(members)
    }
}

extension LimitsConfiguration {
    /// - Parameter inheritsStreams: whether `cluster.limits` replaces the default of `max_streams`.
    fileprivate func jsonValue(inheritsStreams: Bool) -> JSONNode.Value {
        var members: [(String, JSONNode.Value)] = [
            ("max_value_bytes", .int(maxValueBytes)),
            ("max_redis_value_bytes", .int(maxRedisValueBytes)),
            ("max_body_bytes", .int(maxBodyBytes)),
            ("overlay_bytes", .int(overlayBytes)),
            ("journal_segment_bytes", .int(journalSegmentBytes)),
            ("max_inflight", .int(maxInflight)),
            ("scrub_bytes_per_second", .int(scrubBytesPerSecond)),
            ("scrub_interval_ms", .milliseconds(scrubInterval)),
            ("disk_reserve_bytes", .int(diskReserveBytes)),
            ("keep_alive_ms", .milliseconds(keepAlive)),
            ("redis_script_timeout_ms", .milliseconds(redisScriptTimeout)),
        ]
        // Omit the default value, because releases before 0.5.0 reject that value as too large.
        if maxStreams != Self.defaultMaxStreams || inheritsStreams { members.append(("max_streams", .int(maxStreams))) }
        if let memoryBytes { members.append(("memory_bytes", .int(memoryBytes))) }
        return .members(members)
    }
}

extension LogConfiguration {
    fileprivate var jsonValue: JSONNode.Value {
        .members([("level", .string(level.rawValue)), ("format", .string(format.rawValue))])
    }
}

extension JSONNode.Value {
    fileprivate static func members(_ members: [(String, JSONNode.Value)]) -> JSONNode.Value {
        .object(
            members.map { JSONNode.Member(name: $0, origin: .printed, node: JSONNode(value: $1, origin: .printed)) })
    }

    fileprivate static func list(_ values: [JSONNode.Value]) -> JSONNode.Value {
        .array(values.map { JSONNode(value: $0, origin: .printed) })
    }

    fileprivate static func int(_ value: Int) -> JSONNode.Value { .integer(Int64(value)) }

    fileprivate static func milliseconds(_ duration: Duration) -> JSONNode.Value {
        .integer(duration.components.seconds * 1000 + duration.components.attoseconds / 1_000_000_000_000_000)
    }
}

extension Origin {
    /// The origin of values that are about to be printed, whose position doesn't matter.
    fileprivate static let printed = Origin.text(line: 1, column: 1)
}
