/// One action that an operator can take, in `GET /health` and `/recover`. The entries are in order of preference.
package struct AdviceDocument: Codable, Hashable, Sendable {
    /// A precondition that the operator must verify, because the cluster cannot. The advice's `text` states it in
    /// words.
    package struct Precondition: OpenEnum {
        package let rawValue: String
        package init(rawValue: String) { self.rawValue = rawValue }

        package static let always: Precondition = "always"
        /// The node's machine is available, with or without its data directory.
        package static let canReturn: Precondition = "can_return"
        /// The node's machine is available, so the node can rejoin as a new member. The operator must stop the node's
        /// process first.
        package static let canReturnAsNew: Precondition = "can_return_as_new"
        /// The node still has its data directory.
        package static let hasDirectory: Precondition = "has_directory"
        package static let lostDirectory: Precondition = "lost_directory"
        /// The nodes cannot return with their data.
        package static let dataIsGone: Precondition = "data_is_gone"
        package static let willNotReturn: Precondition = "will_not_return"
        package static let newCluster: Precondition = "new_cluster"
        package static let existingCluster: Precondition = "existing_cluster"
        /// The unverified node belongs to the cluster. `isNotMember` is the opposite.
        package static let isMember: Precondition = "is_member"
        package static let isNotMember: Precondition = "is_not_member"
        /// The cluster has split into two diverged branches, and the operator chooses to keep the other branch.
        package static let keepOtherContinuation: Precondition = "keep_other"
        /// The cluster has split, and the operator chooses to keep the branch that responds instead of that of the
        /// nodes.
        package static let keepThisContinuation: Precondition = "keep_this"
        /// The node is running, and its storage has not recovered.
        package static let storageIsBroken: Precondition = "storage_is_broken"
        /// The operator has not tried to save a snapshot since the nodes failed.
        package static let lacksSnapshot: Precondition = "lacks_snapshot"
        /// All other nodes have new addresses since the node last reached them.
        package static let addressesChanged: Precondition = "addresses_changed"
        /// The nodes are stopped, and the operator accepts the recovery plan.
        package static let areStopped: Precondition = "are_stopped"
        /// The nodes were restored from copies, or dropped by an earlier recovery.
        package static let areOutdated: Precondition = "are_outdated"
        package static let hasBackup: Precondition = "has_backup"
    }

    package struct Command: Codable, Hashable, Sendable {
        /// A command line for a POSIX shell. Uppercase words in it are placeholders for paths that the cluster does not
        /// know.
        package let run: String
        /// The node on whose machine to run the command. Absent if it can run wherever `kv status` works.
        package let machine: String?

        package init(_ run: String, on machine: String? = nil) {
            self.run = run
            self.machine = machine
        }
    }

    package let when: Precondition
    /// The nodes that the condition is about.
    package let nodes: [String]
    package let text: String
    package let commands: [Command]

    package init(when: Precondition, _ nodes: [String] = [], _ text: String, _ commands: [Command] = []) {
        self.when = when
        self.nodes = nodes
        self.text = text
        self.commands = commands
    }
}
