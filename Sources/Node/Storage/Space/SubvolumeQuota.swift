import Glibc

/// The quota of a btrfs subvolume, which the reported free space ignores. Reading it needs no privileges.
struct SubvolumeQuota {
    /// `BTRFS_IOC_FS_INFO` and `BTRFS_IOC_INO_LOOKUP` of linux/btrfs.h.
    private static let fileSystemRequest: UInt = 0x8400_941F
    private static let subvolumeRequest: UInt = 0xD000_9412
    /// The inode of a subvolume's root. Looking it up in tree 0 returns the subvolume's ID.
    private static let rootInode: UInt64 = 256

    /// The directory in sysfs, which exists only while quotas are enabled.
    private let path: String

    /// Returns `nil` unless the directory is on btrfs.
    init?(of directory: String) {
        let descriptor: Int32 = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        var information = [UInt8](repeating: 0, count: 1_024)
        var lookup = [UInt64](repeating: 0, count: 512)
        lookup[1] = Self.rootInode
        guard ioctl(descriptor, Self.fileSystemRequest, &information) == 0,
            ioctl(descriptor, Self.subvolumeRequest, &lookup) == 0
        else { return nil }
        let uuid: [String] = information[16..<32].enumerated().map { index, byte in
            let separator: String = [4, 6, 8, 10].contains(index) ? "-" : ""
            return "\(separator)\(byte < 16 ? "0" : "")\(String(byte, radix: 16))"
        }
        path = "/sys/fs/btrfs/\(uuid.joined())/qgroups/0_\(lookup[0])"
    }

    /// The bytes that can still be written; `nil` if no limit is known. Freed space appears only after the file
    /// system's next commit, so the result can be too low to base a rejection on.
    var remainingBytes: Int? {
        ["referenced", "exclusive"].compactMap { kind -> Int? in
            guard let limit = number("max_\(kind)"), limit > 0 else { return nil }
            let used: [Int] = [kind, "rsv_data", "rsv_meta_pertrans", "rsv_meta_prealloc"].compactMap(number)
            return used.reduce(limit) { max(0, $0 - $1) }
        }.min()
    }

    private func number(_ name: String) -> Int? {
        let descriptor: Int32 = open("\(path)/\(name)", O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        var text = [UInt8](repeating: 0, count: 32)
        guard read(descriptor, &text, text.count) > 0 else { return nil }
        return Int(String(decoding: text.prefix { $0 >= UInt8(ascii: "0") }, as: UTF8.self))
    }
}
