// Prints 5050 if compiled correctly. With -O alone, Swift 6.3 removes the store of the tuple's first element, because
// the path through `catch` stores it again.

struct TooLarge: Error {}

struct Outcome: Sendable {
    var status: Int
    var warning: String?
}

@inline(never) func copy(_ key: [UInt8]) async throws -> Outcome {
    await Task.yield()
    if key.isEmpty { throw TooLarge() }
    return Outcome(status: key.count, warning: nil)
}

@main struct Main {
    static func main() async throws {
        try await withThrowingTaskGroup(of: (key: Int, outcome: Outcome?).self) { group in
            for key in 1...100 {
                group.addTask { do { return (key, try await copy([1])) } catch is TooLarge { return (key, nil) } }
            }
            var sum = 0
            while let (key, _) = try await group.next() { sum &+= key }
            print(sum)
        }
    }
}
