import KVStorage
import KVSystem

/// Rejects output that would land in a data directory, as a relative path does in the container image. Such a file
/// would be lost with the data, or replace a part of it.
package enum OutputLocation {
    /// - Parameter canStream: whether the command writes to standard output for the path `-`.
    package static func check(_ path: String, canStream: Bool = false) throws(TransferError) {
        let isStream: Bool = canStream && ["-", "/dev/stdout"].contains(path)
        // If the path is a link, its target counts, and so does its own place, because a new file replaces the link.
        let place: String =
            "\(DataDirectory.canonicalPath(of: parentDirectory(of: path)))/\(path.split(separator: "/").last ?? "")"
        let target: String = DataDirectory.canonicalPath(of: isStream ? "/dev/stdout" : path)
        for file in isStream ? [target] : [target, place] {
            guard let directory = DataDirectory.enclosingDirectory(of: file) else { continue }
            let advice: String =
                canStream && !isStream
                ? "Write it to another disk. In a container, pass - as the file, and redirect the output on the host"
                : "Write it outside that directory, such as in /tmp"
            throw TransferError(
                .error, "cannot write \(file), because it is in the data directory \(directory). \(advice)")
        }
    }
}
