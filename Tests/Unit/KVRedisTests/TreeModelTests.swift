import KVProtocols
import Testing

@testable import KVRedisCommands

/// Seeded operations on a tree and on an array, with pages so small that every split and merge occurs.
struct TreeModelTests {
    private struct Run {
        let database = MemoryDatabase()
        var random: SplitMix64
        var model: [TreeItem] = []
        var greatestHeight = 0

        init(seed: UInt64) {
            random = SplitMix64(seed: seed)
            database.limits.pageBytes = [16, 48, 80, 128][Int(seed % 4)]
        }

        mutating func number(_ limit: Int) -> Int { Int(random.next() % UInt64(limit)) }

        /// A third are long, and those share a prefix that forces long separators.
        mutating func element() -> Bytes {
            let prefix = number(3) == 0 ? Bytes(repeating: 0x80, count: 12 + number(5) * 15) : []
            return prefix + (0..<number(6)).map { _ in [0, 1, 0x80, 0xFF][number(4)] }
        }

        mutating func range(atMost length: Int) -> Range<Int> {
            let start = number(model.count + 1)
            return start..<min(start + number(length + 1), model.count)
        }

        mutating func changeByKey(_ tree: Tree, isGrowing: Bool) throws {
            let key = !isGrowing && !model.isEmpty && number(4) > 0 ? model[number(model.count)].key : element()
            let rank = model.firstIndex { !$0.key.lexicographicallyPrecedes(key) } ?? model.count
            let exists = rank < model.count && model[rank].key == key
            #expect(try tree.search(key) == (rank, exists))
            #expect(try tree.get(key) == (exists ? model[rank].value : nil))
            if number(8) < (isGrowing ? 7 : 3) {
                let item = TreeItem(key: key, value: element())
                #expect(try tree.upsert(key, item.value) == !exists)
                model.replaceSubrange(rank..<rank + (exists ? 1 : 0), with: [item])
            } else {
                #expect(try tree.remove(key) == exists)
                if exists { model.remove(at: rank) }
            }
        }

        mutating func changeByRank(_ tree: Tree, isGrowing: Bool) throws {
            let value = element()
            if model.isEmpty || number(8) < (isGrowing ? 6 : 1) {
                let rank = [0, model.count, number(model.count + 1)][number(3)]
                try tree.insert(value, at: rank)
                return model.insert(TreeItem(value: value), at: rank)
            }
            let rank = [0, model.count - 1, number(model.count)][number(3)]
            #expect(try tree.item(at: rank) == model[rank])
            if number(3) == 0 {
                try tree.replaceValue(at: rank, with: value)
                model[rank].value = value
            } else {
                try tree.remove(at: rank)
                model.remove(at: rank)
            }
        }

        mutating func step(_ type: ValueType, isGrowing: Bool) throws {
            try database.editTree(type) { tree in
                for _ in 0..<number(isGrowing ? 20 : 8) {
                    try type == .list
                        ? changeByRank(tree, isGrowing: isGrowing) : changeByKey(tree, isGrowing: isGrowing)
                }
                if !isGrowing, number(3) == 0 {
                    let removed = range(atMost: 50)
                    try tree.remove(ranks: removed)
                    model.removeSubrange(removed)
                }
                let (part, isReversed) = (range(atMost: 30), number(2) == 0)
                let expected = isReversed ? model[part].reversed() : Array(model[part])
                #expect(try tree.items(in: part, reversed: isReversed) == expected)
                greatestHeight = max(greatestHeight, tree.root.height)
            }
        }
    }

    @Test(arguments: [ValueType.list, .hash], 0..<4 as Range<UInt64>)
    func matchesAnArray(type: ValueType, seed: UInt64) throws {
        var run = Run(seed: seed)
        for step in 0..<100 {
            try run.step(type, isGrowing: step % 50 < 25)
            guard step % 5 == 4 else { continue }
            try run.database.checkTreeStructure()
            #expect(try run.database.editTree(type) { try $0.items(in: $0.ranks) } == run.model)
        }
        #expect((2...9).contains(run.greatestHeight))
        try run.database.editTree(type) { tree in
            while tree.count > 0 { try tree.remove(at: run.number(tree.count)) }
        }
        #expect(run.database.records.isEmpty)
    }
}
