/// A running write command's record in the undo directory. Unless the command saves its change, the record stays, and
/// keeps `kv undo` from reversing an earlier command instead.
package struct UndoMark: Sendable {
    let directory: UndoDirectory
    let command: String
    /// `nil` if there is no earlier command to protect, or no file could be created.
    var entry: UndoEntry?

    package init(directory: UndoDirectory, command: String) {
        self.directory = directory
        self.command = command
    }

    /// Call it when the command ends. Of consecutive records, only the last is needed.
    package func deleteEarlierMarks() throws {
        if let entry { try UndoDirectory.deleteMarks(before: entry, in: directory.entries()) }
    }
}
