/// Runs a backend's conformance test cases and reports their results, for a command or a script.
public struct ConformanceVerification: Sendable {
    public let suite: ConformanceSuite
    /// The cases to run.
    public let cases: [ConformanceCase]

    /// The result of one case.
    public struct Result: Sendable {
        public let name: String
        /// The outcome; `nil` if the case failed.
        public let outcome: ConformanceOutcome?
        /// The failure message; empty if the case did not fail.
        public let failure: String
        /// Counts of the work that the case did, such as injected faults.
        public let figures: ConformanceFigures
        public let duration: Duration

        package init(
            name: String, outcome: ConformanceOutcome?, failure: String, figures: ConformanceFigures, duration: Duration
        ) {
            self.name = name
            self.outcome = outcome
            self.failure = failure
            self.figures = figures
            self.duration = duration
        }

        /// The result as text: one line, or more for a failure.
        public var text: String {
            let milliseconds =
                duration.components.seconds * 1000 + duration.components.attoseconds / 1_000_000_000_000_000
            let time = "\(milliseconds / 1000).\(milliseconds / 100 % 10) s"
            var counts = figures.text
            if !counts.isEmpty { counts = ", " + counts }
            return switch outcome {
            case .passed: "passed   \(name) (\(time)\(counts))"
            case .skipped(let reason): "skipped  \(name): \(reason)"
            case nil: "FAILED   \(failure)\n         (\(time)\(counts))"
            }
        }
    }

    /// The result of all cases together.
    public struct Summary: Sendable {
        public var passed = 0
        public var skipped = 0
        public var failed = 0
        /// Counts of the work that all cases did, such as injected faults.
        public var figures = ConformanceFigures()

        public var text: String {
            var text = "\(passed) cases passed, \(skipped) skipped, \(failed) failed"
            if !figures.text.isEmpty { text += "; \(figures.text)" }
            return text
        }

        package mutating func add(_ result: Result) {
            switch result.outcome {
            case .passed: passed += 1
            case .skipped: skipped += 1
            case nil: failed += 1
            }
            figures.add(result.figures)
        }
    }

    /// - Parameters:
    ///   - suite: the backend to test, and how to run it.
    ///   - only: selects the cases whose names contain this text, ignoring case. If it is empty, all cases run.
    public init(_ suite: ConformanceSuite, only: String = "") {
        self.suite = suite
        cases = ConformanceSuite.cases.filter { ConformanceVerification.caseName($0.name, matchesFilter: only) }
    }

    package static func caseName(_ name: String, matchesFilter: String) -> Bool {
        matchesFilter.isEmpty || name.lowercased().contains(matchesFilter.lowercased())
    }

    /// Runs the cases one at a time, on the caller's thread.
    /// - Parameter report: called after each case.
    public func run(_ report: (Result) -> Void) -> Summary {
        var summary = Summary()
        for test in cases {
            var figures = ConformanceFigures()
            var outcome: ConformanceOutcome?
            var failure = ""
            let duration = ContinuousClock().measure {
                do throws(ConformanceFailure) {
                    outcome = try suite.run(test, &figures)
                } catch {
                    failure = error.message
                }
            }
            let result = Result(
                name: test.name, outcome: outcome, failure: failure, figures: figures, duration: duration)
            summary.add(result)
            report(result)
        }
        return summary
    }
}

extension ConformanceSuite {
    /// The case that simulates power cuts, to test whether acknowledged writes are synced.
    package static var powerCutCase: ConformanceCase { crashCases[0] }
}

extension ConformanceFigures {
    /// The nonzero counts as text.
    public var text: String {
        let parts = [
            (crashStates, "crash states"), (faults, "injected faults"), (operations, "random operations"),
            (damages, "corrupted files"),
        ]
        return parts.filter { $0.0 > 0 }.map { "\($0.0) \($0.1)" }.joined(separator: ", ")
    }
}
