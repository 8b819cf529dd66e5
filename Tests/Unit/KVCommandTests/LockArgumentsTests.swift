import ArgumentParser
import Testing

@testable import kv

@Suite struct LockArgumentsTests {
    private func words(_ line: String) -> [String] { line.split(separator: " ").map(String.init) }

    @Test(arguments: ["lock a -- true", "--url h:1 lock a -- x", "lock --url h:1 a --ttl 2m --wait 0 -- x --ttl -- -h"])
    func `the fast path parses plain command lines the same as the full parser`(line: String) throws {
        let plain = try #require(kv.Lock.parseFastPath(words(line)))
        // The descriptions include every option, so this also fails if a new one is left unset.
        #expect(try String(describing: plain) == String(describing: KV.parseAsRoot(Invocation.normalized(words(line)))))
    }

    @Test(arguments: [
        "a", "a --", "-- x", "a b -- x", "a -h -- x", "a --ttl 0 -- x", "a --wait z -- x", "a --url -- x",
    ])
    func `errors and help are left to the parser`(line: String) {
        #expect(kv.Lock.parseFastPath(words("lock " + line)) == nil)
    }
}
