/// The changes that a restore or an undo would make.
package struct ChangeSummary {
    package private(set) var rows: [(change: String, count: Int, examples: String)] = []

    mutating func add(_ change: String, _ count: Int) { rows.append((change, count, "")) }

    mutating func add(_ change: String, _ keys: KeySample) { rows.append((change, keys.count, keys.description)) }
}
