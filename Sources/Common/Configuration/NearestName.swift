/// Returns the known name that was probably intended, or `nil` if none is similar. The edit distance counts insertions,
/// deletions, substitutions and swaps of adjacent characters. The distance may be up to a third of the name's length,
/// and one edit is always allowed. O(names × length²), with bounded lengths.
package func nearestName(to name: String, among knownNames: [String]) -> String? {
    let input = Array(name.lowercased().unicodeScalars.prefix(64))
    var best: (name: String, distance: Int)?
    for candidate in knownNames {
        let distance = editDistance(input, Array(candidate.lowercased().unicodeScalars.prefix(64)))
        let isNear = distance <= max(1, max(input.count, candidate.count) / 3)
        if isNear, distance < best?.distance ?? .max { best = (candidate, distance) }
    }
    return best?.name
}

/// The hint that ends a message about an unknown name: the nearest known name, or else all known names.
func suggestion(for name: String, among knownNames: [String]) -> String {
    if let nearest = nearestName(to: name, among: knownNames) { return "did you mean \(quoted(nearest))?" }
    return knownNames.isEmpty ? "none is allowed here" : "expected one of: \(knownNames.joined(separator: ", "))"
}

/// The optimal string alignment distance. Keeps only three rows of the matrix.
private func editDistance(_ left: [Unicode.Scalar], _ right: [Unicode.Scalar]) -> Int {
    guard !left.isEmpty, !right.isEmpty else { return max(left.count, right.count) }
    var beforeLast = [Int](repeating: 0, count: right.count + 1)
    var last = Array(0...right.count)
    for row in 1...left.count {
        var current = [Int](repeating: row, count: right.count + 1)
        for column in 1...right.count {
            let isSame = left[row - 1] == right[column - 1]
            var cost = min(last[column] + 1, current[column - 1] + 1, last[column - 1] + (isSame ? 0 : 1))
            if row > 1, column > 1, left[row - 1] == right[column - 2], left[row - 2] == right[column - 1] {
                cost = min(cost, beforeLast[column - 2] + 1)
            }
            current[column] = cost
        }
        beforeLast = last
        last = current
    }
    return last[right.count]
}
