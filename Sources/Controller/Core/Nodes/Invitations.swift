import KVDocuments
import KVPlacement
import KVProtocols

/// Permission for one node to join under a name. It is deleted when it is used.
struct Invitation: Hashable, Sendable, Codable {
    var name: String
    var id: UInt64
    /// The expiry time, in milliseconds since 1970.
    var expires: Int
    /// Whether the node starts from a configuration file, possibly with the data directory of a removed node.
    var isConfigured: Bool?
    /// Whether the node may replace a member that joined with `--join` and is now down.
    var isReplacing: Bool?

    /// A withdrawn copy of this invitation. Withdrawal is stored as an expiry time of 0, so earlier releases treat the
    /// invitation as expired.
    var withdrawn: Invitation { Invitation(name: name, id: id, expires: 0, isConfigured: isConfigured) }
    var isWithdrawn: Bool { expires == 0 }
}

package enum InvitationKind: Sendable {
    case new
    /// For a node that starts from a configuration file instead of with `--join`.
    case configured
    /// Like `new`, but the name may also belong to a member that joined with `--join` and is now down.
    case replacing
}

/// Decides which names may join in addition to those in the configuration file. A node that joins with `--join`
/// presents a *ticket*, which holds the IDs of the cluster and of the node's invitation.
struct Invitations {
    private static let maximumActiveCount = 256
    /// The maximum number of withdrawn and expired invitations to keep. Their certificates stay valid, so they are kept
    /// to give the holders `Standing.barred`. Once an invitation is deleted, its holder has `Standing.unknown` instead,
    /// and an operator may have to exclude that node from a recovery.
    private static let maximumInactiveCount = 1_000

    let store: StateStore
    let view: ClusterView
    /// The current time, in milliseconds since 1970.
    let wallMilliseconds: Int

    private var invitations: [Invitation] { view.state.invitations ?? [] }

    /// How far the cluster trusts the heartbeat's sender, based on everything that the controller's state records about
    /// the sender's name.
    func standing(of heartbeat: Heartbeat) -> Standing {
        // The name of a node that a recovery has dropped may still be configured, or may now belong to the node that
        // replaced it. The dropped node must not be trusted because of that name.
        let isSeparatedByRecovery: Bool =
            view.clusterMap.map { $0.hasDroppedSender(heartbeat) || $0.containsNodeDropped(by: heartbeat) } ?? false
        return min(standingByName(of: heartbeat), isSeparatedByRecovery ? .unknown : .member)
    }

    private func standingByName(of heartbeat: Heartbeat) -> Standing {
        let record: NodeRecord? = view.state.node(named: heartbeat.name)
        return heartbeat.credential.standing(among: record.flatMap { $0.isRemoved ? nil : [$0.info] } ?? []) { name in
            let invitation: Invitation? = invitations.first { $0.name == name }
            let isInvited: Bool = invitation?.expires ?? 0 > wallMilliseconds
            if record != nil { return isInvited ? .unknown : .barred }
            if view.settings.nodes.isEmpty || view.settings.nodes.contains(name) { return .configured }
            return invitation == nil || isInvited ? .unknown : .barred
        }
    }

    /// Checks that the name is free and that the ticket, if any, is valid. Changes nothing.
    func checkJoin(_ name: String, ticket: JoinTicket?, kind: InvitationKind = .new) throws(ControllerError)
        -> JoinDocument
    {
        guard !store.isReadOnly else {
            throw ControllerError(.unavailable, "Nodes cannot join while changes are paused. See kv status")
        }
        let map = try view.currentMap()
        let conflict: String? =
            ticket.flatMap(clusterMismatchReason)
            ?? nameUnavailableReason(name, isReplacingTicket(name, ticket) ? .replacing : kind)
        if let reason = conflict ?? ticket.flatMap({ invalidTicketReason($0, for: name) }) {
            throw ControllerError(.conflict, reason)
        }
        var document = JoinDocument(
            name: name, clusterID: String(map.cluster), partitions: map.partitions.count,
            template: view.settings.joinTemplate)
        document.addresses = map.nodes.filter { $0.name != name }.flatMap {
            [$0.address, $0.peerAddress, $0.controlAddress].compactMap { $0 }
        }
        document.controllers = map.controllerAddresses
        document.replaces = (map.node(named: name) ?? map.droppedNode(named: name)).map {
            JoinDocument.ReplacedNode(
                backend: $0.launch?.backend, weight: $0.launch?.weight, zone: $0.zone,
                arguments: $0.launch?.arguments ?? [])
        }
        return document
    }

    /// Creates an invitation, which replaces any earlier invitation for the name. The invitation is durable on return.
    func invite(_ name: String, id: UInt64, ttlSeconds: Int, kind: InvitationKind) throws(ControllerError)
        -> JoinDocument
    {
        var document = try checkJoin(name, ticket: nil, kind: kind)
        let active = invitations.filter { $0.name != name && $0.expires > wallMilliseconds }
        let inactive = invitations.filter { $0.name != name && $0.expires <= wallMilliseconds }.suffix(
            Self.maximumInactiveCount)
        guard active.count < Self.maximumActiveCount else {
            throw ControllerError(
                .conflict,
                "There are already \(Self.maximumActiveCount) unused invitations. Withdraw one with kv remove NAME"
            )
        }
        let invitation = Invitation(
            name: name, id: id, expires: wallMilliseconds + ttlSeconds * 1_000,
            isConfigured: kind == .configured ? true : nil,
            isReplacing: kind == .replacing ? true : nil)
        try store.commit { state, _ in
            state.invitations = inactive + active + [invitation]
            if state.nodes.count + active.count >= ControllerSettings.maximumNodes {
                state.nodes.removeAll(where: isDisposable)
            }
        }
        let expiry = ControllerClock.iso8601Text(ofWallMilliseconds: invitation.expires)
        store.events.log(.invitationChanged, .info, "\(name) is invited to join until \(expiry)")
        (document.invitation, document.expires) = (String(id), expiry)
        return document
    }

    /// Withdraws the invitation for the name.
    /// - Returns: whether the name had an unused invitation.
    func withdraw(_ name: String) throws(ControllerError) -> Bool {
        guard let index = invitations.firstIndex(where: { $0.name == name && !$0.isWithdrawn }) else { return false }
        let withdrawn: Invitation = invitations[index].withdrawn
        try store.commit { state, _ in state.invitations?[index] = withdrawn }
        store.events.log(.invitationChanged, .info, "The invitation for \(name) was withdrawn")
        return true
    }

    static func removalMessage(of name: String) -> String {
        "\(name) was removed from the cluster. Stop the process. To add it as a new node, run kv invite \(name) and "
            + "join with that invitation and an empty data directory, or use kv scale."
    }

    /// Whether the heartbeat's sender has no ticket, and its name has an unexpired invitation of the kind
    /// `InvitationKind.configured`.
    func hasConfiguredInvitation(_ heartbeat: Heartbeat) -> Bool {
        heartbeat.ticket == nil
            && invitations.contains {
                $0.name == heartbeat.name && $0.isConfigured == true && $0.expires > wallMilliseconds
            }
    }

    /// Why the node is not entitled to its name: its ticket is not valid, or it was removed and not invited again.
    /// `nil` if it is entitled.
    func rejectionReason(for heartbeat: Heartbeat) -> String? {
        guard let ticket = heartbeat.ticket else {
            let isInvited: Bool = invitations.contains { $0.name == heartbeat.name && $0.expires > wallMilliseconds }
            guard view.state.node(named: heartbeat.name)?.isRemoved == true, !isInvited else { return nil }
            return Self.removalMessage(of: heartbeat.name)
        }
        if let reason = clusterMismatchReason(ticket) { return reason }
        if let record = view.state.node(named: heartbeat.name) {
            // Accept a matching incarnation too: if the node was down during a recovery, the recovered state has its
            // incarnation, but not the ID of the invitation with which it joined.
            if record.incarnation == heartbeat.incarnation { return nil }
            if record.invitation == ticket.invitation, !record.isRemoved { return nil }
        }
        // `Admission` decides whether the cluster still needs the member that would be replaced.
        let conflict: String? =
            isReplacingTicket(heartbeat.name, ticket) ? nil : nameUnavailableReason(heartbeat.name, .new)
        return (conflict ?? invalidTicketReason(ticket, for: heartbeat.name)).map {
            "\($0). Then join again with that invitation."
        }
    }

    private func isReplacingTicket(_ name: String, _ ticket: JoinTicket?) -> Bool {
        invitations.contains { $0.name == name && $0.id == ticket?.invitation && $0.isReplacing == true }
    }

    /// Why a new node must not replace this member; `nil` if it may.
    static func obstacle(toReplacing member: NodeRecord, _ view: ClusterView) -> String? {
        guard view.joinedByInvitation(member.info) else {
            return "\(member.name) is in the configuration file, and needs no invitation. \(Advice.statusHint)"
        }
        guard !view.detector.isLive(member.id) else {
            return "\(member.name) is running. Stop it before you replace it"
        }
        return Dispensability.objection(to: .rejoin(lossNoticedAt: .min), member, view).map {
            "\(member.name) cannot be replaced yet: \($0). \(Advice.statusHint)"
        }
    }

    var notes: [String] {
        invitations.filter { $0.expires > wallMilliseconds }.map {
            "\($0.name) is invited but has not joined yet. The invitation expires at "
                + ControllerClock.iso8601Text(ofWallMilliseconds: $0.expires)
        }
    }

    /// Whether the record may be deleted. The record of a removed node is needed only to keep a configured name from
    /// rejoining.
    private func isDisposable(_ node: NodeRecord) -> Bool { node.isRemoved && !view.settings.nodes.contains(node.name) }

    private func clusterMismatchReason(_ ticket: JoinTicket) -> String? {
        guard ticket.cluster != view.state.cluster else { return nil }
        return "The node was invited to another cluster (ID \(ticket.cluster)), but this is \(view.state.name) (ID "
            + "\(view.state.cluster)). Check the controller's address, or create a new invitation with kv invite"
    }

    private func nameUnavailableReason(_ name: String, _ kind: InvitationKind) -> String? {
        if let record = view.state.node(named: name) {
            guard !record.isRemoved else { return nil }
            if kind == .replacing { return Self.obstacle(toReplacing: record, view) }
            if record.isRemoving {
                return "The node \(name) is being removed. Keep it stopped until kv nodes no longer lists it"
            }
            return "The name \(name) is taken by the node at \(record.address). Choose another name, or first run kv "
                + "remove \(name)"
                + (view.joinedByInvitation(record.info)
                    ? ". To replace that node, run kv invite \(name) --replace" : "")
        }
        let isDroppedJoinedNode: Bool = view.clusterMap?.droppedNode(named: name).map(view.joinedByInvitation) ?? false
        if kind == .replacing, view.clusterMap?.droppedNode(named: name) == nil {
            return "The cluster has no joined node named \(name). Check the name, or invite it without --replace"
        }
        if view.settings.nodes.contains(name), kind != .configured, !isDroppedJoinedNode {
            return "The name \(name) is taken by a node in the configuration file. Choose another name"
        }
        guard view.state.nodes.count(where: { !isDisposable($0) }) >= ControllerSettings.maximumNodes else {
            return nil
        }
        return "The cluster has reached its limit of \(ControllerSettings.maximumNodes) nodes. Remove a node first"
    }

    private func invalidTicketReason(_ ticket: JoinTicket, for name: String) -> String? {
        guard let invitation = invitations.first(where: { $0.name == name && $0.id == ticket.invitation }),
            !invitation.isWithdrawn
        else {
            return "The invitation for \(name) was already used, replaced or withdrawn. Create a new one with kv invite"
        }
        guard invitation.expires <= wallMilliseconds else { return nil }
        return
            "The invitation for \(name) expired at \(ControllerClock.iso8601Text(ofWallMilliseconds: invitation.expires)). Create a "
            + "new one with kv invite"
    }
}
