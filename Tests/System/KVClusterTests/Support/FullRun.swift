import KVTestSupport
import Testing

extension Trait where Self == ConditionTrait {
    /// These tests take minutes even on a release binary, so plain `swift test` leaves them out.
    static var needsFullRun: Self { .enabled(if: !TestRun.isShort, "`Tests/run cluster` runs it") }
}
