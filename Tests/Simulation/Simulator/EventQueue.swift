import KVProtocols
import KVReplication

/// A scheduled event in the simulated world.
enum Event {
    case deliver(to: NodeID, from: NodeID, Header, Message)
    /// A message that a node sends to itself. It is lost when the node restarts.
    case ownMessage(NodeID, boot: Int, Header, Message)
    case tick(NodeID, boot: Int)
    case turnEnd(NodeID, boot: Int)
    case synced(NodeID, boot: Int, upTo: UInt64)
    case hint(NodeID, boot: Int, peer: NodeID, isBack: Bool)
    case disk(NodeID, boot: Int, isFull: Bool)
    case scrub(NodeID, boot: Int)
    case cancel(NodeID, boot: Int, operation: UInt64)
    case install(NodeID, Membership)
    case heartbeat(from: NodeID, SimulatedController.Report)
    case heartbeats
    case plan
    case controllerRestart(map: Membership)
    case restart(NodeID)
    /// The node crashes, and the messages that it has just sent may be lost.
    case breakdown(NodeID)
    case heal
    case client
    case fault
    case calm

    /// The node that must not be paused when this event runs.
    var node: NodeID? {
        switch self {
        case .deliver(let node, _, _, _), .ownMessage(let node, _, _, _), .tick(let node, _), .turnEnd(let node, _),
            .synced(let node, _, _), .hint(let node, _, _, _), .cancel(let node, _, _), .install(let node, _),
            .disk(let node, _, _), .scrub(let node, _):
            node
        case .heartbeat, .heartbeats, .plan, .controllerRestart, .restart, .breakdown, .heal, .client, .fault, .calm:
            nil
        }
    }
}

/// Orders events by time, and events with equal times by scheduling order. It is a binary heap with a queue in front of
/// it for immediate events, which are about half of all events. Both hold only indices, because events are large.
struct EventQueue {
    private struct Entry {
        let time: UInt64
        let order: UInt64
        let place: Int

        func precedes(_ other: Entry) -> Bool { time != other.time ? time < other.time : order < other.order }
    }

    private var heap: [Entry] = []
    /// The immediate events, whose time is that of the last event that was dequeued.
    private var line: [Entry] = []
    private var lineHead = 0
    private var current: UInt64 = 0
    private var events: [Event] = []
    private var free: [Int] = []
    private var scheduled: UInt64 = 0

    mutating func schedule(_ event: Event, at time: UInt64) {
        scheduled += 1
        let place: Int
        if let last = free.popLast() {
            place = last
            events[place] = event
        } else {
            place = events.count
            events.append(event)
        }
        let entry = Entry(time: time, order: scheduled, place: place)
        guard time != current else { return line.append(entry) }
        heap.append(entry)
        var child = heap.count - 1
        while child > 0, entry.precedes(heap[(child - 1) / 2]) {
            heap[child] = heap[(child - 1) / 2]
            child = (child - 1) / 2
        }
        heap[child] = entry
    }

    var nextTime: UInt64? { lineHead < line.count ? current : heap.first?.time }

    mutating func popFirst() -> (time: UInt64, event: Event)? {
        let next: Entry
        if lineHead < line.count, heap.first.map({ line[lineHead].precedes($0) }) ?? true {
            next = line[lineHead]
            lineHead += 1
            if lineHead == line.count {
                line.removeAll(keepingCapacity: true)
                lineHead = 0
            }
        } else {
            guard let first = heap.first, let last = heap.popLast() else { return nil }
            if !heap.isEmpty { sink(last) }
            next = first
        }
        current = next.time
        // Releases the event's payload.
        var event = Event.calm
        swap(&event, &events[next.place])
        free.append(next.place)
        return (next.time, event)
    }

    /// Sifts `entry` down from the root of the heap, which is vacant.
    private mutating func sink(_ entry: Entry) {
        var parent = 0
        while true {
            var child = 2 * parent + 1
            guard child < heap.count else { break }
            if child + 1 < heap.count, heap[child + 1].precedes(heap[child]) { child += 1 }
            guard heap[child].precedes(entry) else { break }
            heap[parent] = heap[child]
            parent = child
        }
        heap[parent] = entry
    }
}
