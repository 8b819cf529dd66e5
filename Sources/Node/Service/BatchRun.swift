internal import KVLimits
internal import KVNode
internal import KVOperations
internal import KVProtocols
internal import KVSystem
internal import Synchronization

/// Runs the operations of one batch: in the given order for each key, and concurrently for different keys.
struct BatchRun {
    /// The number of keys processed concurrently, unless their values together may fill too much memory.
    private static let concurrency = 64
    private static let bytesInProgress = 64 << 20

    let service: any NodeService
    /// For each operation, in milliseconds.
    let timeout: Int
    let lease: MemoryLease

    func run(_ items: [Operation]) async -> [Answer?] {
        var order: [[Int]] = []
        var places: [Key?: Int] = [:]
        for (index, item) in items.enumerated() {
            if let place = places[item.key] {
                order[place].append(index)
            } else {
                places[item.key] = order.count
                order.append([index])
            }
        }
        var answers = [Answer?](repeating: nil, count: items.count)
        let room = AnswerRoom(ServiceLimits.responseValueBytes)
        let concurrency = max(1, min(Self.concurrency, Self.bytesInProgress / max(1, service.maximumValueLength)))
        await withTaskGroup(of: [(Int, Answer?)].self) { group in
            var next = 0
            func start() {
                let indices = order[next]
                next += 1
                group.addTask {
                    var answers: [(Int, Answer?)] = []
                    for index in indices {
                        answers.append((index, await answer(items[index], room)))
                    }
                    return answers
                }
            }
            while next < min(concurrency, order.count) { start() }
            for await finished in group {
                for (index, answer) in finished { answers[index] = answer }
                if next < order.count { start() }
            }
        }
        return answers
    }

    /// Runs one operation; returns `nil` for a get whose value no longer fits into the answer.
    private func answer(_ operation: Operation, _ room: AnswerRoom) async -> Answer? {
        guard case .get(let key) = operation else {
            return await service.execute(operation, timeoutMilliseconds: timeout)
        }
        guard room.isLeft else { return nil }
        return await service.read(key, timeout: timeout) { answer -> Answer? in
            guard case .value = answer.outcome else { return answer }
            return room.take(answer.outcome.valueBytes) ? lease.admit(answer) : nil
        }
    }
}

/// The remaining room for values in one answer. The gets of a batch, which run concurrently, share it.
private final class AnswerRoom: Sendable {
    private let state: Mutex<(left: Int, isUntouched: Bool)>

    init(_ bytes: Int) {
        state = Mutex((bytes, true))
    }

    var isLeft: Bool { state.locked { $0.left > 0 } }

    /// Whether a value of `count` bytes fits; the first one always does.
    func take(_ count: Int) -> Bool {
        state.locked { state in
            let fits = count <= state.left || state.isUntouched
            if fits { state = (state.left - count, false) } else { state.left = 0 }
            return fits
        }
    }
}
