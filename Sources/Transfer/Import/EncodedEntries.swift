import KVJSON
import KVProtocols

/// Notices if all keys and values of a file in the format of `kv export` are base64, as in a reduced etcd export.
struct EncodedEntries {
    /// How many characters must decode to text before that is no longer taken for chance. Four can be a word: `city`.
    private static let minimumLength: Int = 8

    /// `nil` once an entry is not base64, or states its encoding.
    private var totals: (count: Int, textKeys: Int, textLength: Int, example: String)? = (0, 0, 0, "")

    /// The number of entries and the first key, if the entries seem to be encoded.
    var suspects: (count: Int, example: String)? {
        guard let totals, totals.textKeys * 2 > totals.count, totals.textLength >= Self.minimumLength else {
            return nil
        }
        return (totals.count, totals.example)
    }

    mutating func add(key: [UInt8], value: [UInt8], hasEncoding: Bool = false) {
        guard var totals = totals.take(), !hasEncoding, let decodedKey = Base64.decode(key),
            let decodedValue = Base64.decode(value)
        else { return }
        if totals.count == 0 { totals.example = ImportReport.quoted(key) }
        totals.count += 1
        if Self.isText(decodedKey) {
            totals.textKeys += 1
            totals.textLength += key.count + (Self.isText(decodedValue) ? value.count : 0)
        }
        self.totals = totals
    }

    private static func isText(_ bytes: [UInt8]) -> Bool {
        !bytes.contains { $0 < 0x20 || $0 == 0x7F } && isUTF8(bytes)
    }
}
