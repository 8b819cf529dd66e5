import Foundation
import KVProtocols
import KVTestSupport
import Testing

/// A btrfs file system with quotas enabled.
private final class QuotaDisk {
    static let isAvailable = geteuid() == 0 && (try? QuotaDisk()) != nil

    private let image: TestDirectory
    private let mount: TestDirectory
    var volume: String { "\(mount.path)/volume" }

    init?() throws {
        image = try TestDirectory()
        mount = try TestDirectory()
        let file = "\(image.path)/btrfs"
        guard run("truncate", "-s", "200M", file), run("mkfs.btrfs", "-q", file),
            run("mount", "-o", "loop", file, mount.path), run("btrfs", "quota", "enable", mount.path),
            run("btrfs", "subvolume", "create", volume), run("btrfs", "quota", "rescan", "-w", mount.path)
        else { return nil }
    }

    deinit { _ = run("umount", "-l", mount.path) }

    func run(_ command: String...) -> Bool { output(of: "/usr/bin/env", command) != nil }

    /// The sync write-protects mapped pages, so that the next write to one needs space.
    func limit(_ size: String) -> Bool {
        // Recent kernels charge the change to the given path's subvolume, so a full one cannot raise its own limit.
        // The first subvolume of a file system has the ID 256.
        run("btrfs", "qgroup", "limit", size, "0/256", mount.path) && run("sync", "-f", mount.path)
    }
}

@Suite(
    .serialized, .enabled(if: geteuid() == 0, "needs root"), .needs("mkfs.btrfs"), .needs("python3"),
    .enabled(if: QuotaDisk.isAvailable, "needs a kernel with btrfs"))
struct QuotaTests {
    @Test(arguments: TestedBackend.builtIn.filter(\.isDurable))
    func `over quota a backend reads, rejects writes, and recovers`(_ subject: TestedBackend) throws {
        let disk = try #require(try QuotaDisk())
        let directory = try TestDirectory(in: disk.volume)
        var backend = try subject.open(directory)
        let (old, new, large) = (try Key("old"), try Key("new"), [UInt8](repeating: 1, count: 1 << 20))
        try backend.put(old, large)
        try #require(disk.limit("64K"))
        #expect(try backend.value(old) == large)
        #expect(code { try backend.put(new, large) } == .full)
        if let (file, byte) = ["lmdb": ("lock.mdb", 0), "sqlite": ("kv.sqlite3-shm", 128)][subject.factory.type] {
            let lock =
                "import fcntl; fcntl.lockf(open('\(directory.path)/\(file)'), fcntl.LOCK_SH | fcntl.LOCK_NB, 1, \(byte))"
            #expect(!disk.run("python3", "-c", lock), "other processes must not use the outdated file")
        }
        try #require(disk.limit("none"))
        try backend.put(new, [2])
        try backend.close()
        backend = try subject.open(directory)
        #expect(try backend.value(old) == large)
        #expect(try backend.value(new) == [2])
        try backend.close()
    }
}
