/// Checks of constraints that involve more than one setting.
extension ClusterDraft {
    func checkRelations(_ problems: inout ProblemLog) {
        checkFailureTimeout(&problems)
        checkInsecureListeners(&problems)
        checkUniqueNames(&problems)
        checkAddresses(&problems)
        checkDirectories(&problems)
        checkZones(&problems)
    }

    private func checkZones(_ problems: inout ProblemLog) {
        guard isolateZones?.value == true else { return }
        for zone in nodes.compactMap(\.zone) where zone.value.isEmpty {
            problems.report(zone, "is required with $.cluster.isolate_zones; set it to the name of the node's machine")
        }
    }

    private func checkFailureTimeout(_ problems: inout ProblemLog) {
        guard let heartbeat, let failAfter, failAfter.value <= 2 * heartbeat.value else { return }
        problems.report(
            failAfter,
            "\(failAfter.value) must be more than twice heartbeat_ms \(heartbeat.value), "
                + "or one late heartbeat would count as a failure")
    }

    private func checkInsecureListeners(_ problems: inout ProblemLog) {
        guard let allowInsecureNetwork, !allowInsecureNetwork.value, securityDirectory == nil else { return }
        for listener in listeners where !listener.address.value.isLoopback {
            problems.report(
                listener.address,
                """
                \(listener.address.value) is reachable from other machines without TLS or authentication; run \
                `kv security init` and set $.cluster.security_folder, listen on 127.0.0.1, or set \
                $.cluster.allow_insecure_network to true if you trust every machine on the network
                """)
        }
    }

    private func checkUniqueNames(_ problems: inout ProblemLog) {
        var pathsByName: [String: String] = [:]
        for name in nodes.compactMap(\.name) {
            if let first = pathsByName[name.value] {
                problems.report(name, "the name \(quoted(name.value)) is already used at \(first)")
            } else {
                pathsByName[name.value] = name.path
            }
        }
    }

    /// Checks that advertised addresses are unique in the whole cluster, and that listening addresses are unique on
    /// each machine. Processes that advertise the same host are assumed to share a machine.
    private func checkAddresses(_ problems: inout ProblemLog) {
        var seen: [Located<NetworkAddress>] = []
        for address in advertisedAddresses {
            if let first = seen.first(where: { $0.value.collides(with: address.value) }) {
                problems.report(address, "the address \(address.value) is already used at \(first.path)")
            } else {
                seen.append(address)
            }
        }
        var earlierListeners: [Listener] = []
        for listener in listeners {
            let first = earlierListeners.first {
                $0.machine == listener.machine && $0.address.value.collides(with: listener.address.value)
            }
            earlierListeners.append(listener)
            // If the two listeners' advertised addresses also collide, the loop above has already reported the
            // collision. That is the usual case, because an advertised address defaults to the listening address.
            guard let first, !advertisedAddressesCollide(listener, first) else { continue }
            problems.report(
                listener.address,
                "\(listener.address.value) is already taken on this machine by \(first.address.path)")
        }
    }

    private func advertisedAddressesCollide(_ one: Listener, _ other: Listener) -> Bool {
        guard let left = one.advertised?.value, let right = other.advertised?.value else { return false }
        return left.collides(with: right)
    }

    /// Checks that processes that appear to share a machine have data directories that are distinct and not nested.
    private func checkDirectories(_ problems: inout ProblemLog) {
        var seen: [(path: Located<String>, parts: [Substring], machine: String)] = []
        for server in servers {
            guard let path = server.backend.path, let machine = server.advertise?.value.machineName else { continue }
            let parts = ClusterDraft.pathComponents(of: path.value)
            for other in seen where other.machine == machine {
                if parts == other.parts {
                    problems.report(
                        path, "the data directory \(quoted(path.value)) is already used at \(other.path.path)")
                } else if parts.starts(with: other.parts) || other.parts.starts(with: parts) {
                    problems.report(
                        path,
                        """
                        \(quoted(path.value)) and \(quoted(other.path.value)) at \(other.path.path) are nested; \
                        give each process a separate data directory
                        """)
                }
            }
            seen.append((path, parts, machine))
        }
    }

    /// The components of a path, without `.` and repeated slashes, and with `..` resolved lexically where possible. An
    /// absolute path starts with an empty component. Symbolic links are not followed; the lock in the data directory
    /// detects conflicts that arise through links.
    private static func pathComponents(of path: String) -> [Substring] {
        var parts: [Substring] = path.hasPrefix("/") ? [""] : []
        for part in path.split(separator: "/") where part != "." {
            if part == "..", let last = parts.last, last != "..", last != "" {
                parts.removeLast()
            } else {
                parts.append(part)
            }
        }
        return parts
    }

    // MARK: All servers, addresses and listeners

    private struct Listener {
        var address: Located<NetworkAddress>
        var advertised: Located<NetworkAddress>?
        var machine: String?
    }

    /// Whether every address on which a process listens, or which it advertises, is on loopback.
    var isOnLoopback: Bool { (listeners.map(\.address) + advertisedAddresses).allSatisfy(\.value.isLoopback) }

    private var servers: [ServerDraft] { [controller].compactMap { $0 } + nodes.map(\.server) }

    private var advertisedAddresses: [Located<NetworkAddress>] {
        [controller?.advertise].compactMap { $0 }
            + nodes.flatMap { node in
                [node.server.advertise, node.peerAdvertise, node.control.advertise].compactMap { $0 }
                    + node.redis.compactMap(\.advertise)
            }
    }

    private var listeners: [Listener] {
        func listener(_ address: Located<NetworkAddress>?, _ advertised: Located<NetworkAddress>?) -> Listener? {
            address.map { Listener(address: $0, advertised: advertised, machine: advertised?.value.machineName) }
        }
        return [listener(controller?.listen, controller?.advertise)].compactMap { $0 }
            + nodes.flatMap { node in
                [
                    listener(node.server.listen, node.server.advertise), listener(node.peerListen, node.peerAdvertise),
                    listener(node.control.listen, node.control.advertise),
                ]
                .compactMap { $0 }
                    // A Redis listener often advertises the address of a proxy, so use the node's HTTP address to
                    // identify the listener's machine.
                    + node.redis.compactMap { redis in
                        redis.listen.map {
                            Listener(
                                address: $0, advertised: redis.advertise,
                                machine: node.server.advertise?.value.machineName)
                        }
                    }
            }
    }
}
