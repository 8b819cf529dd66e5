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
        guard cluster["isolate_zones"].boolean == true else { return }
        for zone in nodes.map({ $0["zone"] }) where !zone.isWritten {
            problems.report(zone, "is required with $.cluster.isolate_zones; set it to the name of the node's machine")
        }
    }

    private func checkFailureTimeout(_ problems: inout ProblemLog) {
        guard let heartbeat = cluster["heartbeat_ms"].integer, let failAfter = cluster["fail_after_ms"].integer,
            failAfter <= 2 * heartbeat
        else { return }
        problems.report(
            cluster["fail_after_ms"],
            "\(failAfter) must be more than twice heartbeat_ms \(heartbeat), "
                + "or one late heartbeat would count as a failure")
    }

    private func checkInsecureListeners(_ problems: inout ProblemLog) {
        guard cluster["allow_insecure_network"].boolean == false, cluster["security_folder"].value == nil else {
            return
        }
        for listen in listeners.compactMap(\.listen) where !listen.address.isLoopback {
            problems.report(
                listen.field,
                """
                \(listen.address) is reachable from other machines without TLS or authentication; run \
                `kv security init` and set $.cluster.security_folder, listen on 127.0.0.1, or set \
                $.cluster.allow_insecure_network to true if you trust every machine on the network
                """)
        }
    }

    private func checkUniqueNames(_ problems: inout ProblemLog) {
        var pathsByName: [String: String] = [:]
        for field in nodes.map({ $0["name"] }) {
            guard let name = field.string else { continue }
            if let first = pathsByName[name] {
                problems.report(field, "the name \(quoted(name)) is already used at \(first)")
            } else {
                pathsByName[name] = field.path
            }
        }
    }

    /// Checks that advertised addresses are unique in the whole cluster, and that listening addresses are unique on
    /// each machine. Processes that advertise the same host are assumed to share a machine.
    private func checkAddresses(_ problems: inout ProblemLog) {
        let listeners: [Listener] = listeners
        var seen: [AddressField] = []
        for next in listeners.compactMap(\.advertised) {
            if let first = seen.first(where: next.collides) {
                problems.report(next.field, "the address \(next.address) is already used at \(first.field.path)")
            } else {
                seen.append(next)
            }
        }
        for (index, next) in listeners.enumerated() {
            // If the two listeners' advertised addresses also collide, the loop above has already reported the
            // collision. That is the usual case, because an advertised address defaults to the listening address.
            guard let listen = next.listen,
                let first = listeners[..<index].first(where: {
                    $0.machine == next.machine && listen.collides($0.listen)
                }),
                let path = first.listen?.field.path, next.advertised?.collides(first.advertised) != true
            else { continue }
            problems.report(listen.field, "\(listen.address) is already taken on this machine by \(path)")
        }
    }

    /// Checks that processes that appear to share a machine have data directories that are distinct and not nested.
    private func checkDirectories(_ problems: inout ProblemLog) {
        var seen: [(field: Field, path: String, parts: [Substring], machine: String)] = []
        for server in servers {
            let field: Field = server["backend"]["path"]
            guard let path = field.string, let machine = server["advertise"].address?.machineName else { continue }
            let parts = ClusterDraft.pathComponents(of: path)
            for other in seen where other.machine == machine {
                if parts == other.parts {
                    problems.report(field, "the data directory \(quoted(path)) is already used at \(other.field.path)")
                } else if parts.starts(with: other.parts) || other.parts.starts(with: parts) {
                    problems.report(
                        field,
                        """
                        \(quoted(path)) and \(quoted(other.path)) at \(other.field.path) are nested; \
                        give each process a separate data directory
                        """)
                }
            }
            seen.append((field, path, parts, machine))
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

    // MARK: Listeners

    /// A setting with a valid address.
    private struct AddressField {
        let field: Field
        let address: NetworkAddress

        init?(_ field: Field) {
            guard let address = field.address else { return nil }
            (self.field, self.address) = (field, address)
        }

        func collides(_ other: AddressField?) -> Bool { other?.address.collides(with: address) == true }
    }

    private struct Listener {
        let listen: AddressField?
        let advertised: AddressField?
        let machine: String?

        /// - Parameter node: the node whose HTTP address identifies the machine, in place of the advertised address.
        init(_ object: Field, prefix: String = "", on node: Field? = nil) {
            listen = AddressField(object[prefix + "listen"])
            advertised = AddressField(object[prefix + "advertise"])
            machine = (node?["advertise"] ?? object[prefix + "advertise"]).address?.machineName
        }
    }

    /// Whether every address on which a process listens, or which it advertises, is on loopback.
    var isOnLoopback: Bool {
        listeners.flatMap { [$0.listen, $0.advertised] }.allSatisfy { $0?.address.isLoopback ?? true }
    }

    private var listeners: [Listener] {
        [controller].compactMap { $0.map { Listener($0) } }
            + nodes.flatMap { node in
                // A Redis listener often advertises the address of a proxy, which does not identify its machine.
                ["", "peer_", "control_"].map { Listener(node, prefix: $0) }
                    + node["redis"].validChildren.map { Listener($0, on: node) }
            }
    }
}
