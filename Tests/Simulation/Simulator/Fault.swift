/// The faults that a simulation can inject.
public enum Fault: String, CaseIterable, Sendable {
    // Processes
    case crash, pause, resign
    // Network
    case isolate, oneWay, split, ring, bridge, clog, wrongHint, heal
    // Disks
    case slowDisk, fullDisk, failedSync, damage
    /// A node's disk is wiped, rolled back, or replaced with a copy of another node's. The node becomes a new member.
    case replaceDisk
    // Clocks: the wall clock, and the monotonic clock
    case clockJump, leap
    // Membership: a random move, or an operator's request to the controller
    case reconfigure, join, drain, leave
    case controllerCrash
    // A backend that returns wrong results without an error
    case hideRecord, revertRecord, loseState
}

/// A fault profile: which faults a run may see, and how its clients behave. All numbers are drawn from the seed.
public enum FaultProfile: String, CaseIterable, Sendable {
    /// All faults, each with an intensity that the seed draws, which is often zero. This is the profile to run most.
    case swarm
    /// The behavior of the simulator's first version, whose seeds must keep producing the same runs.
    case classic
    case network, disks, clocks
    /// Moves in quick succession, which are changed while in progress.
    case membership
    /// Like `membership`, but each move may also change the quorum sizes.
    case quorums
    /// The real failure detector and planner make the moves, in a controller that crashes and loses state.
    case controller
    /// Few keys, and many concurrent conditional writes.
    case contention
    /// Deletes, and messages that arrive seconds after their key was purged.
    case tombstones
    /// Atomic operations on several keys.
    case transactions
    /// One backend at a time silently hides records, returns older ones, or loses the partition's state.
    case corruption
    /// Long runs with many concurrent operations, checked by versions.
    case busy

    /// The relative frequency of a fault; `nil` if the seed draws it.
    func weight(_ fault: Fault) -> Int? {
        switch fault {
        case .join, .drain, .leave, .controllerCrash: return self == .controller ? nil : 0
        case .reconfigure where self == .controller: return 0
        case .hideRecord, .revertRecord: return self == .corruption ? 6 : self == .controller ? 1 : 0
        case .loseState: return self == .corruption ? 1 : 0
        default: break
        }
        switch self {
        case .swarm, .controller: return nil
        case .classic: return nil
        case .network: return Self.ofNetwork.contains(fault) ? nil : 0
        case .disks:
            if fault == .damage { return 8 }
            return [.crash, .isolate, .slowDisk, .fullDisk, .failedSync, .replaceDisk].contains(fault) ? nil : 0
        case .clocks: return [.clockJump, .leap, .pause, .isolate, .resign].contains(fault) ? nil : 0
        case .membership, .quorums: return fault == .reconfigure ? 12 : Self.ofOld.contains(fault) ? nil : 0
        case .transactions:
            return [.crash, .isolate, .oneWay, .split, .resign, .pause, .reconfigure].contains(fault) ? nil : 0
        case .corruption: return [.crash, .isolate, .resign, .pause, .reconfigure, .damage].contains(fault) ? nil : 0
        case .contention: return [.crash, .isolate, .resign, .pause].contains(fault) ? nil : 0
        case .tombstones:
            if fault == .resign { return 3 }
            return [.crash, .isolate, .pause, .reconfigure].contains(fault) ? nil : 0
        case .busy: return [.crash, .isolate, .resign, .slowDisk, .reconfigure].contains(fault) ? 1 : 0
        }
    }

    static let ofOld: [Fault] = [
        .crash, .pause, .isolate, .oneWay, .split, .heal, .slowDisk, .reconfigure, .wrongHint, .damage, .resign,
        .clockJump,
    ]
    private static let ofNetwork: [Fault] = [
        .isolate, .oneWay, .split, .ring, .bridge, .clog, .wrongHint, .pause, .resign,
    ]
}
