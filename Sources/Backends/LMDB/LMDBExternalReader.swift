#if LMDB
import CLMDB

import Glibc

/// A read transaction of another program, such as `mdb_copy`. LMDB does not reuse the pages of its snapshot until the
/// transaction ends.
struct LMDBExternalReader {
    var pid: Int
    /// The number of the last commit that the reader sees.
    var commitNumber: Int

    /// The reader that began first; `nil` when there is none.
    static func oldest(in environment: OpaquePointer?) -> LMDBExternalReader? {
        var oldest: LMDBExternalReader?
        withUnsafeMutablePointer(to: &oldest) { oldest in
            _ = mdb_reader_list(
                environment,
                { line, oldest in
                    guard let line, let reader = LMDBExternalReader(String(cString: line)) else { return 0 }
                    let oldestSoFar = oldest?.assumingMemoryBound(to: LMDBExternalReader?.self)
                    if reader.commitNumber < oldestSoFar?.pointee?.commitNumber ?? .max {
                        oldestSoFar?.pointee = reader
                    }
                    return 0
                }, oldest)
        }
        return oldest
    }

    /// Parses a line of LMDB's reader list, which has the process ID, the thread, and the commit number (`-` if the
    /// reader is idle). Returns `nil` for a heading, an idle reader, or a reader of this process.
    private init?(_ line: String) {
        let fields = line.split(whereSeparator: \.isWhitespace)
        guard fields.count == 3, let pid = Int(fields[0]), let commitNumber = Int(fields[2]), pid != Int(getpid())
        else {
            return nil
        }
        self.pid = pid
        self.commitNumber = commitNumber
    }
}
#endif
