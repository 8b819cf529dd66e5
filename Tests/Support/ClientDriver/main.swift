import Foundation
import KVClient

// Runs the Swift library for Tests/System/Clients: kv-client-driver SECONDS discover|given ADDRESS...
// Each input line is an operation and a percent-encoded key. Each output line is the result, or the kind of the error.

let followers = Followers()

/// `argument` is the TTL of a session, or the value of its put.
func follow(_ operation: String, _ key: String, _ argument: String, _ store: StoreClient) async throws(StoreError)
    -> String
{
    switch operation {
    case "view": return await followers.openView(key, store)
    case "state": return await followers.state()
    case "follow": await followers.startWatch(key, store)
    case "session": await followers.openSession(ttl: .seconds(Int(argument) ?? 0), store)
    case "register": try await followers.put(key, argument)
    default: return try await perform(operation, key, store)
    }
    return "done"
}

func perform(_ operation: String, _ key: String, _ store: StoreClient) async throws(StoreError) -> String {
    switch operation {
    case "incr": return String(try await store.increment(key))
    case "get": return try await store.get(key).map { String(decoding: $0.value, as: UTF8.self) } ?? "absent"
    case "put":
        try await store.put(key, Array("1".utf8))
        return "done"
    case "expire": return try await store.setTTL(key, .seconds(3_600)) == nil ? "absent" : "done"
    case "del":
        try await store.delete(key)
        return "done"
    case "burst":
        // Increments `key0` to `key49` four times each, concurrently, and lists the results in order.
        return await withTaskGroup(of: String.self) { group in
            for number in 0..<200 {
                group.addTask {
                    do throws(StoreError) { return String(try await store.increment("\(key)\(number % 50)")) } catch {
                        return error.mayHaveHappened ? "unknown" : "failed"
                    }
                }
            }
            return await group.reduce(into: []) { $0.append($1) }.sorted().joined(separator: " ")
        }
    case "cancel":
        // A get that is cancelled after 100 ms.
        let call = Task { _ = try await store.get(key) }
        try? await Task.sleep(for: .milliseconds(100))
        call.cancel()
        if case .success = await call.result { return "done" }
        return "cancelled"
    case "ls":
        var keys: [String] = []
        for try await found in store.keys(key) { keys.append(found) }
        return keys.joined(separator: " ")
    case "watch":
        var events = store.watch(key).makeAsyncIterator()
        while let event = try await events.next() {
            if case .change(let change) = event { return change.key }
        }
        return "ended"
    default: return "unknown operation"
    }
}

let arguments = CommandLine.arguments
let environment = ProcessInfo.processInfo.environment
let client = try StoreClient(
    Array(arguments[3...]), access: Access(token: environment["KV_TOKEN"], authority: environment["KV_CA"]),
    timeout: .seconds(Double(arguments[1]) ?? 0), discoversNodes: arguments[2] == "discover")
while let words = readLine()?.split(separator: " ").map(String.init) {
    var result: String
    do throws(StoreError) {
        result = try await follow(words[0], words[1].removingPercentEncoding ?? "", words.last ?? "", client)
    } catch {
        result = "\(error.mayHaveHappened ? "unknown" : "failed"): \(error)"
    }
    FileHandle.standardOutput.write(Data((result + "\n").utf8))
}
