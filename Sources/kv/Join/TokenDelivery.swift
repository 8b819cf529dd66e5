import Glibc
import KVServer
import SystemPackage

/// Hands a new token to the user.
enum TokenDelivery {
    /// Prints the token. If standard output is a file, the token is on disk when this returns, so that the caller may
    /// revoke the token that it replaces.
    static func print(_ token: String) throws(CommandFailure) {
        // The caller must survive a closed pipe, to revoke the token.
        signal(SIGPIPE, SIG_IGN)
        // Pipes and terminals cannot be synced.
        guard Terminal.writeAll(Array((token + "\n").utf8), to: STDOUT_FILENO),
            fsync(STDOUT_FILENO) == 0 || [EINVAL, EROFS, ENOTSUP].contains(errno)
        else {
            let reason = Errno(rawValue: errno)
            throw CommandFailure(
                .error,
                "cannot write the new token to standard output: \(reason). The existing tokens stay valid; repeat the "
                    + "command with another output")
        }
    }
}
