import FoundationEssentials
import Glibc
import SystemPackage

extension Error {
    /// The cause of a failed file operation in a few words, such as "No such file or directory". It omits the path.
    package var reason: String {
        switch self {
        case let error as POSIXError: Errno(rawValue: error.code.rawValue).description
        case let error as CocoaError:
            error.underlying?.reason
                ?? (error.code == .fileReadCorruptFile ? "Not UTF-8 text" : "File error \(error.code.rawValue)")
        case is DecodingError: "Not in the expected format"
        default: "\(self)"
        }
    }
}
