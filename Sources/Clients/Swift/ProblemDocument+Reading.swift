internal import FoundationEssentials
package import KVDocuments

extension ProblemDocument {
    /// `nil` if the bytes are not a problem document.
    package init?(_ body: [UInt8]) {
        do {
            self = try JSONDecoder().decode(ProblemDocument.self, from: Data(body))
        } catch {
            return nil
        }
        guard title != nil || detail != nil else { return nil }
    }

    /// The problem as one line of text, in the form `title: detail`.
    package var headline: String { [title, detail].compactMap { $0 }.joined(separator: ": ") }

    /// The problem of a write as one line of text, in the form `title: detail (outcome)`.
    package var summary: String {
        var text = headline
        switch outcome {
        case "not_applied": text += " (nothing was written)"
        case "unknown" where !text.contains("later or never"):
            text += " (the write may take effect now, later or never)"
        default: break
        }
        return text
    }
}
