package import KVDocuments
import KVEssentials
import KVProtocols

/// Builds the steps (instructions for the operator, with commands) that `kv status`, `kv recover` and the console
/// recommend in an incident. All such steps are defined here; other messages only refer to them. Each step is an
/// `AdviceDocument`: a precondition, the nodes that the precondition is about, a text and commands.
///
/// A step that brings a node back never creates a cluster, and never lets a dropped node (one that a recovery continued
/// without) serve its old data. The tests in Tests/System/Operator generate incidents, and repair them by following
/// these steps.
package struct Advice {
    typealias Command = AdviceDocument.Command

    package static let statusHint = "kv status shows the steps"
    private static let maximumURLs = 3

    let view: ClusterView
    /// The map that the steps refer to. During a recovery, `view` does not have this map yet.
    let map: ClusterMap
    /// The nodes of the cluster that are known to be running.
    let runningNodes: [NodeID]

    // MARK: Nodes

    /// The steps to restart a node that is down. They work whether or not the node still has its data, unless it was
    /// added with `kv node --join`. Such a node needs `reinviteStep` if it has lost its data.
    func restartSteps(_ node: NodeInfo) -> [AdviceDocument] {
        let (name, launch): (String, NodeLaunch?) = (node.name, node.launch)
        let startInstruction: String =
            launch != nil && launch?.arguments == nil ? "start its program" : "start it as usual"
        // In standby mode (while no controller is active), a running node that was wiped counts as down even if its
        // network works. Repairing the network would not help it, so the text says "with its data". A later step covers
        // such a node.
        let runningPhrase: String = view.settings.mode == .standby ? "is running with its data" : "is running"
        guard !view.joinedByInvitation(node) else {
            let text =
                "If \(name) \(runningPhrase), repair its network. If it is stopped and has its data, \(startInstruction)"
            return [AdviceDocument(when: .hasDirectory, [name], text, startCommands(node))]
        }
        // Only the first configured node creates a cluster, but it does so as soon as the other configured nodes send
        // heartbeats. Restarting any configured node without its data could therefore help to create a cluster. This
        // applies only with an embedded controller, which is when the map has a system partition.
        let mayHelpCreateCluster: Bool =
            map.system != nil
            && (launch?.mayCreateCluster != false || map.nodes.contains(where: view.joinedByInvitation))
        let text: String =
            "If \(name) \(runningPhrase), repair its network. If it is stopped, "
            + (mayHelpCreateCluster ? "first mark its directory, so that it cannot create a cluster, and then " : "")
            + startInstruction
            + Self.directoryNote(for: node)
        return [
            AdviceDocument(
                when: .canReturn, [name], text,
                (mayHelpCreateCluster ? [rejoinCommand(node)] : []) + startCommands(node))
        ]
    }

    /// The step for a node that was added with `kv node --join` and has lost its data directory.
    func reinviteStep(_ node: NodeInfo) -> AdviceDocument {
        let plugin: String = node.launch?.backend == "plugin" ? ". Add its --plugin and any --option to kv node" : ""
        return AdviceDocument(
            when: .lostDirectory, [node.name], "If \(node.name) has lost its data directory, invite it again" + plugin,
            invitationCommands(node))
    }

    /// The step for a joined node that cannot find the embedded controller, because it knows only old addresses.
    func renumberingSteps(_ node: NodeInfo) -> [AdviceDocument] {
        guard view.joinedByInvitation(node), map.system != nil else { return [] }
        let certificate: String =
            view.settings.usesTLS
            ? ". For a new address of its own, edit \(node.name).hosts in the security directory, and renew its certificate"
            : ""
        return [
            AdviceDocument(
                when: .addressesChanged, [node.name],
                "If the other nodes have new addresses, stop \(node.name), and pass them to it" + certificate,
                // The node's last arguments can have its old addresses.
                [rejoinCommand(node), Self.command(["node", "--data-dir", node.launch?.directory ?? "DIR"], on: node)])
        ]
    }

    static func repairStorageStep(_ name: String) -> AdviceDocument {
        AdviceDocument(
            when: .storageIsBroken, [name],
            "If the storage of \(name) does not recover, stop the node, and repair or replace its disk. Keep any data that "
                + "is left. kv status then shows how to bring it back")
    }

    /// A process can still read a directory that was deleted, so stopping it may discard the last copy of a write.
    static func saveSnapshotStep(failedNodes names: [String]) -> AdviceDocument {
        AdviceDocument(
            when: .lacksSnapshot, names,
            "Before you stop \(commaSeparated(names)), try to save a new snapshot, because running nodes may still read "
                + "data that their disks have lost", [command(["snapshot", "save", "FILE"])])
    }

    /// The step for a node whose data directory, if it still has one, must never serve again.
    func replaceStep(_ node: NodeInfo) -> AdviceDocument {
        let text: String =
            "To bring back \(node.name) as a new member, stop it if it runs, and do not start it before these steps. "
            + "Its data is moved aside, not deleted"
            + Self.directoryNote(for: node)
        // The commands name other nodes in `--url`, because the operator may have read this advice from the control
        // port of the node that this step stops.
        let urlOption: [String] = view.settings.mode == .separate ? [] : ["--url", controlURLs(excluding: node)]
        let commands: [Command] =
            view.joinedByInvitation(node)
            ? invitationCommands(node, urlOption: urlOption) : [rejoinCommand(node, asNew: true)] + startCommands(node)
        return AdviceDocument(when: .canReturnAsNew, [node.name], text, commands)
    }

    static func removeStep(_ name: String) -> AdviceDocument {
        AdviceDocument(
            when: .willNotReturn, [name], "If \(name) will not return, remove it",
            [Command("kv remove \(Wording.shellQuoted(name))")])
    }

    static func acknowledgeAlarmStep(_ names: [String]) -> AdviceDocument {
        AdviceDocument(
            when: .dataIsGone, names, "If \(commaSeparated(names)) will not return soon, allow re-replication",
            [Command("kv alarm acknowledge")])
    }

    private func startCommands(_ node: NodeInfo) -> [Command] {
        let placeholderArguments: [String] =
            view.joinedByInvitation(node) ? ["--data-dir", "DIR"] : ["--config", "FILE", "--name", node.name]
        guard let arguments = node.launch == nil ? placeholderArguments : node.launch?.arguments else { return [] }
        return [Self.command(["node"] + arguments, on: node)]
    }

    private func rejoinCommand(_ node: NodeInfo, asNew: Bool = false) -> Command {
        let options: [String] = ["--data-dir", node.launch?.directory ?? "DIR", "--url", controlURLs(excluding: node)]
        return Self.command(["rejoin", node.name] + options + (asNew ? ["--as-new"] : []), on: node)
    }

    private func invitationCommands(_ node: NodeInfo, urlOption: [String] = []) -> [Command] {
        let host = String(node.address[..<(node.address.lastIndex(of: ":") ?? node.address.endIndex)])
        let address: [String] = ["--address", host.filter { $0 != "[" && $0 != "]" }]
        let options: [String] =
            (node.launch?.arguments ?? ["--data-dir", "DIR"]) + (node.zone.isEmpty ? [] : ["--zone", node.zone])
        return [
            Self.command(["invite", node.name, "--replace"] + address + urlOption),
            Self.command(["node", "--join", "\(node.name).invite"] + options, on: node),
        ]
    }

    private func controlURLs(excluding node: NodeInfo) -> String {
        controlURLs(of: map.nodes.filter { $0.name != node.name })
    }

    private func controlURLs(of nodes: [NodeInfo]) -> String {
        guard view.settings.mode != .separate else { return Self.url(view.settings.firstControlAddress, view.settings) }
        let ordered: [NodeInfo] =
            nodes.filter { runningNodes.contains($0.id) } + nodes.filter { !runningNodes.contains($0.id) }
        return ordered.compactMap(\.controlAddress).prefix(Self.maximumURLs).map { Self.url($0, view.settings) }
            .joined(separator: ",")
    }

    // MARK: The cluster

    /// The step to plan a recovery with `kv recover`.
    /// - Parameter names: the nodes whose return would make a recovery unnecessary.
    static func planRecoveryStep(without names: [String]) -> AdviceDocument {
        guard !names.isEmpty else {
            return AdviceDocument(
                when: .always, [], "Plan a recovery, which changes nothing yet", [Command("kv recover")])
        }
        return AdviceDocument(
            when: .dataIsGone, names,
            "If \(commaSeparated(names)) cannot return with \(names.count == 1 ? "its" : "their") data, plan a recovery, which "
                + "changes nothing yet", [Command("kv recover")])
    }

    /// The step to restore a snapshot. The restore is limited to the lost partitions, because in other partitions it
    /// would bring back keys that were deleted after the snapshot.
    /// - Parameter wall: the time of the recovery, in milliseconds since 1970; `nil` if it has just run.
    static func restoreSnapshotStep(_ lostPartitions: [Int], lostAt wall: Int? = nil) -> AdviceDocument {
        let time: String =
            wall.map { " from before \(ControllerClock.iso8601Text(ofWallMilliseconds: $0).prefix(19))Z" } ?? ""
        return AdviceDocument(
            when: .hasBackup, [],
            "If you have a snapshot\(time), restore the partitions that the recovery has lost. That keeps newer values, but "
                + "brings back the keys that were deleted since the snapshot, even after the recovery",
            [command(["snapshot", "restore", "--partitions", Wording.ranges(lostPartitions, separator: ","), "FILE"])])
    }

    /// The step for nodes that a recovery has dropped. Their cluster continues on other nodes, including `witness`, the
    /// node that reported the recovery to them.
    func followWitnessStep(_ witness: NodeInfo) -> AdviceDocument {
        let commands: [Command] = (witness.controlAddress.map { [$0] } ?? []).map {
            Self.statusCommand(at: $0, view.settings)
        }
        return AdviceDocument(
            when: .hasDirectory, [witness.name],
            "To keep the side of \(witness.name), which the recovery chose, start that node if it is down, and follow the steps that it shows",
            commands)
    }

    /// The step that reverses a recovery, on the nodes that it has dropped.
    func keepDroppedSideStep(witnesses names: [String]) -> AdviceDocument {
        let kept: [NodeInfo] = view.droppedNodes.map(\.info)
        return AdviceDocument(
            when: .keepThisContinuation, names,
            "Choose a side. To keep the data of \(Self.commaSeparated(kept.map(\.name))), and give up the writes that only "
                + "\(Self.commaSeparated(names)) accepted, stop every node of that other side, and plan a recovery",
            [Self.command(["recover", "--url", controlURLs(of: kept)])])
    }

    /// The choice in a cluster that has split after a recovery into two continuations, which run independently of each
    /// other. Each command has a URL, because the operator's own list can lead to either side.
    func chooseSideSteps(other names: [String]) -> [AdviceDocument] {
        let (ours, theirs): (String, String) = (Self.commaSeparated(map.nodes.map(\.name)), Self.commaSeparated(names))
        let keepThis = AdviceDocument(
            when: .keepThisContinuation, names,
            "Choose a side. To keep the data of \(ours), and give up the writes that only \(theirs) accepted, dismiss the "
                + "alarm, which changes no data yet",
            [Self.command(["alarm", "dismiss", "--url", controlURLs(of: map.nodes)])])
        let urls: String = controlURLs(of: names.compactMap(map.droppedNode))
        let isEmbedded: Bool = map.system != nil
        let keepOther = AdviceDocument(
            when: .keepOtherContinuation, names,
            "To keep the data of \(theirs) instead, stop \(ours)"
                + (isEmbedded
                    ? ", and follow the steps that kv status then shows at \(theirs)"
                    : " and the controller, move the controller's state aside, and follow the steps of kv status"),
            isEmbedded
                ? (urls.isEmpty ? [] : [Self.command(["status", "--url", urls])])
                : Self.newControllerCommands(["--as-new"]))
        return [keepThis, keepOther]
    }

    private static func newControllerCommands(_ options: [String] = []) -> [Command] {
        [["rejoin", "controller", "--data-dir", "DIR"] + options, ["controller", "--config", "FILE"]].map {
            Command(command($0).run, on: "controller")
        }
    }

    // MARK: Without a cluster map

    /// The steps to show when no process responds to `kv status`.
    package static var stepsWhenNothingResponds: [AdviceDocument] {
        [
            AdviceDocument(
                when: .existingCluster, [],
                "If other nodes are running, set --url to one of their control ports. If the cluster is down, start "
                    + "only the processes that still have their data, and run kv status again"),
            AdviceDocument(
                when: .lostDirectory, ["controller"], "If a separate controller has lost its data directory",
                newControllerCommands()),
        ]
    }

    /// The steps for a process that has no cluster map, and so cannot tell whether the cluster is new or already
    /// exists.
    /// - Parameters:
    ///   - awaited: the configured nodes that have not joined yet.
    ///   - mayCreate: whether to include the step for a new cluster.
    ///   - memberAddress: the control address of a node that has a map, if one is known and can be trusted.
    package static func stepsWithoutMap(
        _ settings: ControllerSettings, awaited: [String], mayCreate: Bool, memberAddress: String? = nil
    ) -> [AdviceDocument] {
        let existing = AdviceDocument(
            when: .existingCluster, [],
            "If the cluster already existed, start only the nodes that still have their data, or repair their network "
                + "if they run. Then follow the steps that kv status shows there. If there are none, restore a "
                + "backup as docs/backups.md describes",
            memberAddress.map { [statusCommand(at: $0, settings)] } ?? [])
        guard mayCreate else { return [existing] }
        let missing: String = awaited.isEmpty ? "start all its nodes" : "start \(commaSeparated(awaited))"
        let create = Self.command(["bootstrap", "--url", url(settings.firstControlAddress, settings)])
        let new = AdviceDocument(
            when: .newCluster, awaited,
            "If this is a new cluster, \(missing)" + (settings.allowsBootstrap ? "" : ", and create it"),
            settings.allowsBootstrap ? [] : [create])
        return [new, existing]
    }

    /// The step for a wiped node that is contacted only by a node that was added with `kv node --join`. The operator
    /// has to confirm that the contacting node belongs to the cluster.
    /// - Parameters:
    ///   - name: the name of the contacting node.
    ///   - address: the control address of the wiped node.
    package static func trustMemberStep(_ name: String, at address: String, _ settings: ControllerSettings)
        -> AdviceDocument
    {
        AdviceDocument(
            when: .isMember, [name], "If kv nodes against another node lists \(name), let this node join through it",
            [command(["bootstrap", "--from", name, "--url", url(address, settings)])])
    }

    // MARK: Formatting

    private static func directoryNote(for node: NodeInfo) -> String {
        node.launch?.workingDirectory.map { ". It runs in the directory \($0)" } ?? ""
    }

    private static func statusCommand(at address: String, _ settings: ControllerSettings) -> Command {
        command(["status", "--url", url(address, settings)])
    }

    private static func url(_ address: String, _ settings: ControllerSettings) -> String {
        "\(settings.usesTLS ? "https" : "http")://\(address)"
    }

    static func command(_ argv: [String], on node: NodeInfo? = nil) -> Command {
        Command((["kv"] + argv).map(Wording.shellQuoted).joined(separator: " "), on: node?.name)
    }

    static func commaSeparated(_ names: [String]) -> String { names.joined(separator: ", ") }
}
