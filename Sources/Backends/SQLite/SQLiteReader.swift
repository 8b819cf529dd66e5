#if SQLite
import Synchronization

/// A read connection with the lock that guards it.
final class SQLiteReader: Sendable {
    /// The connection, or `nil` before opening and after closing.
    let connection = Mutex<SQLiteConnection?>(nil)

    func open(_ file: String, format: SQLiteFormat) throws(SQLiteError) {
        let opened = try SQLiteConnection(file, .reading)
        opened.format = format
        connection.withLock { $0 = opened }
    }

    func close() {
        connection.withLock { connection in
            connection?.close()
            connection = nil
        }
    }
}
#endif
