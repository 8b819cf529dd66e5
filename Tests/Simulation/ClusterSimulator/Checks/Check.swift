/// A test that runs in the simulator's own binary. Swift Testing cannot be linked with the release build's modules,
/// because they are compiled for the static standard library.
struct Check {
    let name: String
    let run: () throws -> Void

    init(_ name: String, _ run: @escaping () throws -> Void) {
        self.name = name
        self.run = run
    }

    static var all: [Check] {
        SeedChecks.all + SlowLinkChecks.all + LeftBehindChecks.all + GrowthChecks.all + MoveSpaceChecks.all
            + CorruptListingChecks.all + ExpiredListingChecks.all + ExtremeMessageChecks.all + ClockChecks.all
            + IsolatedCutChecks.all
    }
}

struct CheckFailure: Error, CustomStringConvertible {
    let description: String
}

func expect(_ condition: Bool, _ problem: @autoclosure () -> String, file: String = #fileID, line: Int = #line) throws {
    if !condition { throw CheckFailure(description: "\(file):\(line): \(problem())") }
}
