package import KVDocuments
import KVEssentials
import KVProtocols

/// Describes the data loss of a planned recovery, and selects the steps that the operator must take before and after
/// it.
package struct PlanAdvice {
    private let plan: RecoveryDocument
    private let request: RecoveryRequest

    package init(_ plan: RecoveryDocument, _ request: RecoveryRequest) {
        self.plan = plan
        self.request = request
    }

    /// One sentence for each kind of loss; empty if nothing is lost.
    package var lossDescriptions: [String] {
        let lost: [Int] = plan.lost ?? []
        let partiallyLost: [Int] = Array(Set(plan.incomplete).subtracting(lost))
        let kinds: [(partitions: [Int], text: String)] = [
            (lost, "all keys may be lost, because no complete replica is left,"),
            (partiallyLost, "recent writes may be lost and deleted keys may reappear"),
        ]
        return kinds.filter { !$0.partitions.isEmpty }.map {
            "\($0.text) in \($0.partitions.count) of \(plan.partitions) partitions: \(Wording.ranges($0.partitions))"
        }
    }

    /// The entries of `plan.nodesToStop` that are no longer in the cluster map. The plan lists such a node by ID, as in
    /// `node 3`. The space character identifies these entries, because a node name never contains one.
    private var nodesListedByID: [String] { plan.nodesToStop.filter { $0.contains(" ") } }

    /// A note that explains `nodesListedByID` to the operator; `nil` if there are none.
    package var noteOnNodesListedByID: String? {
        guard !nodesListedByID.isEmpty else { return nil }
        return
            "\(Advice.commaSeparated(nodesListedByID)): a number is the former ID of a node that was replaced or removed. It is stopped "
            + "unless a process runs on that node's old data"
    }

    /// The command-line options that confirm exactly this plan.
    var confirmationOptions: [String] {
        guard plan.incomplete.isEmpty else { return ["--accept-loss"] + (plan.plan.map { ["--plan", $0] } ?? []) }
        return Self.option("stopped", plan.nodesToStop)
    }

    package var applyCommand: String {
        Self.recoverCommand(["--yes"] + confirmationOptions + Self.commandOptions(request)).run
    }

    /// The steps before the recovery.
    func stepsBeforeRecovery() -> [AdviceDocument] {
        if let name = names(in: [.unverified]).first { return Self.stepsForUnverifiedNode(named: name, in: request) }
        guard plan.needed || !plan.incomplete.isEmpty else { return [] }
        let failed: [String] = plan.nodes.filter { $0.failed == true }.map(\.name)
        var steps: [AdviceDocument] =
            failed.isEmpty || plan.incomplete.isEmpty ? [] : [Advice.saveSnapshotStep(failedNodes: failed)]
        if plan.assumption != nil {
            var requestWithRestoredNodes: RecoveryRequest = request
            requestWithRestoredNodes.restored = names(in: [.responded, .restoredFromCopy])
            steps.append(
                AdviceDocument(
                    when: .areOutdated, names(in: [.responded]), "If that is not so, plan with this command instead",
                    [Self.recoverCommand(Self.commandOptions(requestWithRestoredNodes))]))
        }
        let text: String =
            plan.nodesToStop.isEmpty ? "To apply this plan" : "To apply this plan, first stop \(plan.processesToStop)"
        let named: [String] = plan.nodesToStop.filter { !nodesListedByID.contains($0) }
        let remark: String = noteOnNodesListedByID.map { " (\($0))" } ?? ""
        return steps + [AdviceDocument(when: .areStopped, named, text + remark, [AdviceDocument.Command(applyCommand)])]
    }

    /// The steps after the recovery.
    func stepsAfterRecovery(_ advice: Advice) -> [AdviceDocument] {
        // Skip the nodes that are running without data (`empty`), because they rejoin automatically.
        let unresponsiveNames: [String] = plan.nodes.filter { $0.state == .silent && $0.empty != true }.map(\.name)
        let kept: [NodeInfo] = advice.map.nodes.filter { unresponsiveNames.contains($0.name) }
        let dropped: [NodeInfo] = unresponsiveNames.compactMap(advice.map.droppedNode)
        return kept.flatMap(advice.restartSteps) + dropped.map(advice.replaceStep) + (restoreStep.map { [$0] } ?? [])
    }

    var restoreStep: AdviceDocument? { plan.lost.map { Advice.restoreSnapshotStep($0) } }

    /// The steps for a node that claims to have data, but cannot be verified as a member.
    static func stepsForUnverifiedNode(named name: String, in request: RecoveryRequest) -> [AdviceDocument] {
        var (including, excluding): (RecoveryRequest, RecoveryRequest) = (request, request)
        including.included.append(name)
        excluding.excluded.append(name)
        return [
            AdviceDocument(
                when: .isMember, [name], "If you know that \(name) is a member, trust its data and tokens",
                [Self.recoverCommand(commandOptions(including))]),
            AdviceDocument(
                when: .isNotMember, [name],
                "Otherwise ignore it. A node with an older map than the others has probably been removed",
                [Self.recoverCommand(commandOptions(excluding))]),
        ]
    }

    private func names(in states: [RecoveryDocument.Node.State]) -> [String] {
        plan.nodes.filter { states.contains($0.state) }.map(\.name)
    }

    /// The command-line options that repeat the request's restored, included and excluded nodes.
    private static func commandOptions(_ request: RecoveryRequest) -> [String] {
        Self.option("restored", request.restored) + Self.option("include", request.included)
            + Self.option("exclude", request.excluded)
    }

    private static func option(_ name: String, _ values: [String]) -> [String] {
        values.isEmpty ? [] : ["--\(name)"] + values
    }

    private static func recoverCommand(_ options: [String]) -> AdviceDocument.Command {
        Advice.command(["recover"] + options)
    }
}
