import KVProtocols

/// The same seed gives the same history.
typealias Randomness = SplitMix64

extension SplitMix64 {
    init(_ seed: UInt64) { self.init(seed: seed) }

    mutating func oneIn(_ count: Int) -> Bool { Int.random(in: 0..<count, using: &self) == 0 }
}

extension DiskImage {
    /// The image after a random power cut.
    func crashed(_ randomness: inout Randomness) -> DiskImage {
        let fates = (0..<uncertain).map { _ -> CrashOutcome in
            switch Int.random(in: 0..<10, using: &randomness) {
            case 0..<5: .kept
            case 5..<9: .lost
            default: .torn(Int.random(in: 1..<DiskImage.sector, using: &randomness))
            }
        }
        var image = self
        image.crash(fates)
        return image
    }

    /// The images after every possible power cut at this moment if there are few. Otherwise those with nothing lost,
    /// everything lost, only the first changes kept, all but one change kept, and some drawn at random.
    func crashes(drawn: Int, _ randomness: inout Randomness) -> [DiskImage] {
        let count = uncertain
        if count <= 4 {
            return (0..<1 << count).map { bits in
                crashed((0..<count).map { bits >> $0 & 1 == 1 ? .kept : .lost })
            }
        }
        var images = [crashed([CrashOutcome](repeating: .kept, count: count)), crashed([])]
        let middle = Int.random(in: 1..<count, using: &randomness)
        images.append(crashed((0..<count).map { $0 < middle ? .kept : .lost }))
        images.append(crashed((0..<count).map { $0 == middle ? .lost : .kept }))
        for _ in 0..<drawn { images.append(crashed(&randomness)) }
        return images
    }

    private func crashed(_ fates: [CrashOutcome]) -> DiskImage {
        var image = self
        image.crash(fates)
        return image
    }
}
