import KVStore

struct Visitor: Codable {
    var name: String
    var visits: Int
}

let node = try StoreNode(backend: .lmdb("data/hello"))
try await node.withStore { store in
    try await store.put("greeting", "Hello")
    let visitor = try await store.update("visitors/world", as: Visitor.self) {
        Visitor(name: "world", visits: ($0?.visits ?? 0) + 1)
    }
    if let visitor, let greeting = try await store.get("greeting", as: String.self) {
        print("\(greeting), \(visitor.name)! This is visit \(visitor.visits).")
    }
}
