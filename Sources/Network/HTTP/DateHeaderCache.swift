internal import Glibc
internal import HTTPTypes
internal import KVSystem
internal import Synchronization

/// Caches the `Date` header, which is formatted at most once a second.
final class DateHeaderCache: Sendable {
    private struct Cached {
        var second: time_t = 0
        var text = ""
        var headerLines: [UInt8] = []
    }

    private let cached = Mutex(Cached())
    private let milliseconds: @Sendable () -> UInt64

    /// - Parameter now: the time in milliseconds since 1970.
    init(now: @escaping @Sendable () -> UInt64 = { Clocks.wallMilliseconds() }) { milliseconds = now }

    var value: String { withCurrentValue { $0.text } }

    /// The encoded header lines that all responses within a second share: the security headers and `Date`.
    var headerLines: [UInt8] { withCurrentValue { $0.headerLines } }

    private func withCurrentValue<Part: Sendable>(_ part: (borrowing Cached) -> Part) -> Part {
        let now = time_t(milliseconds() / 1_000)
        return cached.locked { cached in
            if cached.second != now {
                let text = DateHeaderCache.formatted(now)
                let security = HTTPField.securityHeaders.map { "\($0.name.rawName): \($0.value)\r\n" }.joined()
                cached = Cached(second: now, text: text, headerLines: Array("\(security)Date: \(text)\r\n".utf8))
            }
            return part(cached)
        }
    }

    /// The date in the format of RFC 9110: `Sun, 06 Nov 1994 08:49:37 GMT`. The day and month names do not depend on
    /// the locale.
    static func formatted(_ second: time_t) -> String {
        var second = second
        var parts = tm()
        gmtime_r(&second, &parts)
        let days = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"]
        let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]
        func twoDigits(_ number: Int32) -> String { number < 10 ? "0\(number)" : "\(number)" }
        return "\(days[Int(parts.tm_wday)]), \(twoDigits(parts.tm_mday)) \(months[Int(parts.tm_mon)]) "
            + "\(parts.tm_year + 1900) \(twoDigits(parts.tm_hour)):\(twoDigits(parts.tm_min)):\(twoDigits(parts.tm_sec)) GMT"
    }
}
