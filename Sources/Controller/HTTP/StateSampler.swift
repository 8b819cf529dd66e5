internal import KVDocuments
internal import KVHTTP
internal import KVSystem
internal import Synchronization

/// Samples the cluster's state for the HTTP streams of `StateStreams`, which send that state to clients. The state is
/// sampled twice a second and encoded once, however many streams there are.
actor StateSampler {
    static let interval = Duration.milliseconds(500)

    private let service: any ControllerService
    private var newest: StateSample?
    private var samplingTask: Task<StateSample, any Error>?

    init(service: any ControllerService) { self.service = service }

    /// The newest sample, at most `interval` old.
    func current() async throws -> StateSample {
        if let newest, ContinuousClock.now < newest.expiresAt { return newest }
        if let samplingTask { return try await samplingTask.value }
        let (service, previous) = (service, newest)
        let task = Task { StateSample(try await service.readWithoutBlocking { await $0.snapshot() }, after: previous) }
        samplingTask = task
        defer { samplingTask = nil }
        let sample = try await task.value
        newest = sample
        return sample
    }
}

/// The cluster's state at one moment. Each encoding is computed when the first stream needs it, and then cached.
final class StateSample: Sendable {
    /// The time at which this sample expires and the next sample is taken.
    let expiresAt = ContinuousClock.now + StateSampler.interval
    let state: StateDocument
    /// `state` without the fields that change merely because time passes. Samples are compared by this value.
    let stateWithoutTimes: StateDocument
    private let sequenceNumber: UInt64
    private let encodedState = Mutex<[UInt8]?>(nil)
    /// The encoded changes since the previous sample.
    private let cachedChanges = Mutex<[UInt8]?>(nil)

    init(_ state: StateDocument, after previous: StateSample?) {
        self.state = state
        stateWithoutTimes = state.withoutTimes
        sequenceNumber = (previous?.sequenceNumber ?? 0) + 1
    }

    func encoded() throws -> [UInt8] {
        try encodedState.locked { encodedState in
            if let encodedState { return encodedState }
            let bytes = try JSON.encode(state)
            encodedState = bytes
            return bytes
        }
    }

    /// Returns the encoded changes since `other`; `nil` if nothing but the time fields has changed.
    func encodedChanges(since other: StateSample) throws -> [UInt8]? {
        guard sequenceNumber != other.sequenceNumber, stateWithoutTimes != other.stateWithoutTimes else { return nil }
        guard other.sequenceNumber + 1 == sequenceNumber else {
            return try JSON.encode(StateChanges(from: other, to: self))
        }
        return try cachedChanges.locked { changes in
            if let changes { return changes }
            let bytes = try JSON.encode(StateChanges(from: other, to: self))
            changes = bytes
            return bytes
        }
    }
}

extension StateChanges {
    fileprivate init(from old: StateSample, to new: StateSample) {
        self.init(from: old.stateWithoutTimes, to: new.stateWithoutTimes, withTimes: new.state)
    }
}
