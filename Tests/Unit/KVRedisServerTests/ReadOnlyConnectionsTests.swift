import Testing

@testable import KVRedisServer

@Suite struct ReadOnlyConnectionsTests {
    @Test func readersLeaveConnectionsForOthers() {
        let readers = ReadOnlyConnections()
        let admitted: (String) -> Int = { token in (0..<8).count { _ in (try? readers.admit(token, of: 8)) != nil } }
        #expect(["a", "b", "c"].map(admitted) == [4, 2, 0])
        readers.release("a")
        #expect(admitted("c") == 1)
    }
}
