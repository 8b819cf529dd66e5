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

    func corruptionSegment(_ number: UInt64, _ body: (inout [UInt8]) -> Void) {
        corruption("/journal/segment-\(hexadecimal(number))", body)
    }
}
