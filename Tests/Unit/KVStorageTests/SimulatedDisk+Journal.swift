@testable import KVSimulatedStorage
@testable import KVStorage

extension SimulatedDisk {
    /// A disk with an empty directory for a journal.
    static func withJournal() -> SimulatedDisk {
        var image = DiskImage()
        image.makeFolder("/journal")
        image.syncFolder("/")
        return SimulatedDisk(image)
    }

    var journal: JournalFolder { JournalFolder(disk: self, path: "/journal") }

    func damageSegment(_ number: UInt64, _ body: (inout [UInt8]) -> Void) {
        damage("/journal/segment-\(hexadecimal(number))", body)
    }
}
