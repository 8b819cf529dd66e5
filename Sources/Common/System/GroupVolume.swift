import Glibc

/// Recognizes a volume that a process can use through one of its groups, as with `fsGroup` in Kubernetes.
///
/// At each mount, the group gets access to every file, and every directory gets the setgid bit. The volume's top
/// directory belongs to root and may be world-readable. The process cannot undo any of these permissions.
package enum GroupVolume {
    /// The permission bits that such a volume forces on the directory at `path`; 0 if the directory does not have the
    /// permissions of such a volume.
    package static func imposedPermissions(ofDirectory path: String) -> UInt32 {
        var status: stat = stat()
        let groupVolumeBits: mode_t = S_ISGID | S_IRWXG
        guard stat(path, &status) == 0, status.st_mode & groupVolumeBits == groupVolumeBits, isMember(of: status.st_gid)
        else {
            return 0
        }
        return status.st_uid == geteuid() ? 0o070 : 0o075
    }

    private static func isMember(of group: gid_t) -> Bool {
        var groups: [gid_t] = Array(repeating: 0, count: Int(max(0, getgroups(0, nil))))
        let count: Int32 = getgroups(Int32(groups.count), &groups)
        return group == getegid() || groups.prefix(Int(max(0, count))).contains(group)
    }
}
