// Calls of Linux that Swift's Glibc module leaves out.
#include <linux/magic.h>
#include <stdbool.h>
#include <sys/fsuid.h>
#include <sys/prctl.h>
#include <sys/types.h>
#include <sys/vfs.h>
#include <sys/xattr.h>

// From fcntl.h, where it hides behind _GNU_SOURCE.
extern int sync_file_range(int descriptor, off_t offset, off_t count, unsigned int flags);
enum { KV_SYNC_FILE_RANGE_WRITE = 2 };
// From fcntl.h, likewise; the same number on every architecture that Swift runs on.
enum { KV_O_NOATIME = 01000000 };
// From fcntl.h, likewise.
extern int fallocate(int descriptor, int mode, off_t offset, off_t length);
enum { KV_FALLOC_HOLE = 1 | 2 }; // Keeps the length.
enum { KV_F_SETSIG = 10, KV_F_SETLEASE = 1024 };
// From unistd.h, likewise.
extern int syncfs(int descriptor);
// From stdio.h, likewise.
extern int renameat2(int folder, const char *name, int newFolder, const char *newName, unsigned int flags);
enum { KV_RENAME_EXCHANGE = 2 };

// Sets the owner of the files that the calling thread creates. SECBIT_NO_SETUID_FIXUP keeps its capabilities during
// the change. Where that is not permitted, the thread has only the new user's permissions.
static inline void kv_create_files_as(uid_t user, gid_t group) {
    const int keep_capabilities = 1 << 2;
    const int bits = prctl(PR_GET_SECUREBITS, 0, 0, 0, 0);
    if (bits >= 0) prctl(PR_SET_SECUREBITS, bits | keep_capabilities, 0, 0, 0);
    setfsgid(group);
    setfsuid(user);
    if (bits >= 0) prctl(PR_SET_SECUREBITS, bits, 0, 0, 0);
}

// Whether the files under this path are lost when the machine stops.
static inline bool kv_is_in_memory(const char *path) {
    struct statfs disk;
    return !statfs(path, &disk) && (disk.f_type == TMPFS_MAGIC || disk.f_type == RAMFS_MAGIC);
}

// Whether this is a directory on ext4 with at least 16 MiB free, where ENOSPC for a new name cannot mean a full disk.
static inline bool kv_is_on_ext4_with_space(int directory) {
    struct statfs disk;
    return !fstatfs(directory, &disk) && disk.f_type == EXT4_SUPER_MAGIC && disk.f_bavail * disk.f_bsize >= 16 << 20;
}
