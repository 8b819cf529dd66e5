/// The first byte of every message. Numbers are never reused and layouts never change: every addition gets a new tag,
/// which is sent only once the cluster has reached the level that introduced the tag (`ClusterLevel`).
enum PeerTag: UInt8 {
    case preVote = 1
    case preVoteGranted = 2
    case prepare = 3
    case promised = 4
    case accept = 5
    case accepted = 6
    case copy = 7
    case copied = 8
    case confirm = 9
    case confirmed = 10
    case query = 11
    case queryResult = 12
    case digest = 13
    case digested = 14
    case walk = 15
    case walked = 16
    case tombstone = 17
    case tombstoneHeld = 18
    case purge = 19
    case leadershipRequest = 20
    case handOver = 21
    case resigned = 22
    case install = 23
    case rejected = 24
    case recentVersions = 25
    case recentVersionsFound = 26
    case copyAll = 27
    case copiedAll = 28
    // Since cluster level 6: these messages include the quorum sizes of the membership.
    case preVoteWithQuorums = 29
    case prepareWithQuorums = 30
    case installWithQuorums = 31
    // Since cluster level 7: these messages carry a transaction record.
    case promisedRegister = 32
    case register = 33
    // Since cluster level 8.
    case verify = 34
    case verified = 35
    case predecessor = 40
    // `apply` and `applied` exist since cluster level 9.
    case apply = 41
    case applied = 42

    case requestOperation = 64
    case requestList = 65
    case requestReplica = 66
    case replyOutcome = 67
    case replyList = 68
    case replyReplica = 69
    case requestWatch = 70
    case replyChanges = 71
    // Since cluster level 6.
    case requestDetour = 72
    // Since cluster level 7: each change is followed by its transaction.
    case replyChangesWithTransactions = 73
    // Since cluster level 8.
    case requestBackup = 74
    case replyBackup = 75
    case requestVersionFloor = 76
    case requestSaveCursor = 78
    case requestCursor = 79
    case replyCursor = 80
    case requestApplication = 81
    case replyApplication = 82
    case journalQuery = 86
    case journalLastKnownMark = 87
    case journalReached = 88
    // Since cluster level 11: `requestList` followed by a `ListTrimming`, and `replyList` followed by `TrimmedParts`.
    case requestTrimmedList = 89
    case replyTrimmedList = 90
    // Since cluster level 12.
    case requestHold = 91
    case replyHeld = 92
    case requestRelease = 93
    case replyReleased = 94
    // `requestBackup` followed by a pass number, and `replyBackup` followed by a cut.
    case requestBackupPass = 102
    case replyBackupWithCut = 103
    case requestBackupStatus = 104
    case replyBackupStatus = 105
    case requestConfirmScans = 97
    case replyScansConfirmed = 98
    case requestConfirmedGet = 99
    case timeQuery = 110
    case timeReading = 111

    /// A flag in the tag of a message whose partition and header equal those of the previous message in the frame.
    static let sameHeaderFlag: UInt8 = 0x80
}

/// How a version is encoded.
enum PeerVersionTag: UInt8 {
    case none = 0
    /// The ballot and the sequence follow in full.
    case full = 1
    /// Only the difference from the previous version's sequence follows. The ballot is unchanged.
    case sameBallot = 2
}

/// Bits of a record's first byte.
enum PeerRecordFlag {
    static let isTombstone: UInt8 = 1
    static let expires: UInt8 = 2
}

enum PeerOperationTag: UInt8 {
    case get = 1
    case put = 2
    case delete = 3
    case increment = 4
    case barrier = 5
    // Since cluster level 7.
    case transaction = 6
    // Since cluster level 8.
    case expiringIncrement = 7
    /// A transaction that has a `readLimit`.
    case limitedTransaction = 8
}

enum PeerConditionTag: UInt8 {
    case none = 0
    case present = 1
    case absent = 2
    case version = 3
    // Since cluster level 10.
    case renewal = 4
}

enum PeerOutcomeTag: UInt8 {
    case value = 1
    case absent = 2
    case barrierPassed = 3
    case written = 4
    case conditionFailed = 5
    case notANumber = 6
    case rejected = 7
    case unknown = 8
    // Since cluster level 7.
    case transacted = 9
}

enum PeerExpectationTag: UInt8 {
    case value = 1
    case version = 2
    case present = 3
    case absent = 4
}

enum PeerRejectionTag: UInt8 {
    case notLeader = 1
    case electing = 2
    case noQuorum = 3
    case overloaded = 4
    case timeout = 5
    case failed = 6
    case full = 7
    // Since cluster level 8.
    case tooLarge = 8
}

/// The cases of `ReplicaReply`: whether a node's replica has the requested record.
enum PeerReplicaTag: UInt8 {
    case holds = 1
    case missing = 2
    case corrupt = 3
}
