@testable import KVSimulatedStorage
@testable import KVStorage

extension SimulatedDisk {
    /// A disk with an empty directory for a journal.
    static func withJournal() -> SimulatedDisk {
        var image = DiskImage()
        image.makeDirectory("/journal")
        image.syncDirectory("/")
        return SimulatedDisk(image)
    }

    var journal: JournalDirectory { JournalDirectory(disk: self, path: "/journal") }

    func corruptSegment(_ number: UInt64, _ body: (inout [UInt8]) -> Void) {
        corrupt("/journal/segment-\(hexadecimal(number))", body)
    }
}
