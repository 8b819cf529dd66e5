internal import CAssets

/// The controller's web console: the files in `Assets` and the JavaScript client, compiled into the binary.
///
/// All URLs are relative to the address that serves the console. It loads nothing from elsewhere and contains no inline
/// script or style, so it works under `Content-Security-Policy: default-src 'self'` and behind any proxy prefix. It
/// reads the cluster's state and events from `GET /stream?changes=true`. docs/console.md describes its contents.
public enum WebUI {
    /// One file of the console, ready to be served.
    public struct Asset: Sendable {
        /// The absolute URL path, such as `/main.js`. It is plain ASCII and needs no percent-encoding.
        public let path: String
        /// Value of `Content-Type`.
        public let contentType: String
        /// The body.
        public let bytes: [UInt8]
        /// Strong entity tag with its quotes: the value of `ETag`, to be compared with `If-None-Match`.
        /// It changes when and only when the content does, across builds and machines.
        public let etag: String
    }

    /// All files, the index first, then by path. Built once, on first use.
    public static let assets: [Asset] = {
        var assets: [Asset] = []
        while let file = kv_console_asset(assets.count)?.pointee {
            let name = String(cString: file.name)
            let bytes = Array(UnsafeBufferPointer(start: file.bytes, count: file.count))
            assets.append(Asset(path: "/" + name, contentType: contentType(of: name), bytes: bytes, etag: etag(bytes)))
        }
        return assets
    }()

    /// The file to serve for the path of a URL, or nil when there is none.
    ///
    /// `/` is the index. Paths are compared exactly: no decoding, no dot segments, no directories, so no path reaches
    /// anything but these files. O(number of files).
    public static func asset(path: String) -> Asset? {
        let assetPath = path == "/" ? "/index.html" : path
        return assets.first { $0.path == assetPath }
    }

    private static func contentType(of name: String) -> String {
        switch name.split(separator: ".").last {
        case "html": "text/html; charset=utf-8"
        case "css": "text/css"
        case "js": "text/javascript"
        case "svg": "image/svg+xml"
        default: "application/octet-stream"
        }
    }

    /// The ETag of a file: a 64-bit FNV-1a hash. The tag only distinguishes versions of our own files, so it need not
    /// resist an attacker.
    static func etag(_ bytes: [UInt8]) -> String {
        var hash: UInt64 = 0xcbf2_9ce4_8422_2325
        for byte in bytes {
            hash = (hash ^ UInt64(byte)) &* 0x100_0000_01b3
        }
        let digits = String(hash, radix: 16)
        return "\"\(String(repeating: "0", count: 16 - digits.count))\(digits)\""
    }
}
