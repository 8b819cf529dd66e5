import Foundation

/// Gives fields of a well-formed message extreme numbers and lengths.
package enum ExtremeJSON {
    /// The limits of each integer type and of `CounterRange`, and their neighbors.
    private static let limits: [UInt64] = [1 << 31, 1 << 32, 1 << 48, 3 << 60, 1 << 62, 1 << 63]
    private static let others: [String] = ["0", "1", "-1", "33", "256", "65535", String(Int.min), String(UInt64.max)]
    private static let numbers: [String] = others + limits.map { String($0) } + limits.map { String($0 - 1) }

    /// Changes one or two values. Each field name is equally likely, however often it occurs.
    /// - Returns: `nil` if the type cannot hold the result.
    package static func mutate<Message: Codable>(_ message: Message, using random: inout some RandomNumberGenerator)
        -> Message?
    {
        let encoder = JSONEncoder()
        encoder.outputFormatting = .sortedKeys
        var text = Array(try! encoder.encode(message))
        for _ in 0..<Int.random(in: 1...2, using: &random) {
            let fields = values(in: text)
            let range = fields[fields.keys.sorted().randomElement(using: &random)!]!.randomElement(using: &random)!
            text.replaceSubrange(range, with: replacement(for: text[range], using: &random))
        }
        return try? JSONDecoder().decode(Message.self, from: Data(text))
    }

    private static func replacement(for value: ArraySlice<UInt8>, using random: inout some RandomNumberGenerator)
        -> [UInt8]
    {
        let inner = value.dropFirst().dropLast()
        switch Unicode.Scalar(value.first!) {
        case "\"":
            return Array("\"\(String(repeating: "x", count: [0, 300, 5_000].randomElement(using: &random)!))\"".utf8)
        case "[":
            let count = inner.isEmpty ? 0 : [0, 2, 40].randomElement(using: &random)!
            let elements = [String](repeating: String(decoding: inner, as: UTF8.self), count: count)
            return Array("[\(elements.joined(separator: ","))]".utf8)
        default: return Array(numbers.randomElement(using: &random)!.utf8)
        }
    }

    /// The numbers, strings and lists, by the name of their field. A list's elements have a name of their own.
    private static func values(in text: [UInt8]) -> [String: [Range<Int>]] {
        var (found, lists, name, index) = ([String: [Range<Int>]](), [(name: String, start: Int)](), "", 0)
        while index < text.count {
            let start = index
            index += 1
            switch Unicode.Scalar(text[start]) {
            case "\"":
                while text[index] != UInt8(ascii: "\"") { index += text[index] == UInt8(ascii: "\\") ? 2 : 1 }
                index += 1
                if text[index] == UInt8(ascii: ":") {
                    name = String(decoding: text[start..<index], as: UTF8.self)
                } else {
                    found[name, default: []].append(start..<index)
                }
            case "[": lists.append((name, start))
            case "]":
                let list = lists.removeLast()
                found[list.name + "[]", default: []].append(list.start..<index)
            case "-", "0"..."9":
                while UInt8(ascii: "0")...UInt8(ascii: "9") ~= text[index] { index += 1 }
                found[name, default: []].append(start..<index)
            default: break
            }
        }
        return found
    }
}
