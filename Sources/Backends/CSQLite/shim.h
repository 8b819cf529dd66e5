#include <errno.h>
#include <sqlite3.h>
#include <stdlib.h>
#include <sys/mman.h>

// SQLite keeps the index of its log in a file that it maps into memory, and writes one byte into each 4 KiB of it before, so that the
// room is there. Where the blocks of the file system are smaller, as on small disks, the rest of each 4 KiB has none: on a full disk
// writing there is a SIGBUS, which ends the process. A connection that writes asks the system for the room here instead.

/// From Linux 5.14 on (madvise(2)): makes memory writable, and fails where writing would be a SIGBUS.
#if !defined(MADV_POPULATE_WRITE)
#define MADV_POPULATE_WRITE 23
#endif

struct kv_index_methods {
    /// First, so that a file's methods lead here.
    sqlite3_io_methods methods;
    const sqlite3_io_methods *original;
};

static int kv_map_index(sqlite3_file *file, int region, int size, int extends, void volatile **place) {
    const struct kv_index_methods *index = (const struct kv_index_methods *)file->pMethods;
    int code = index->original->xShmMap(file, region, size, extends, place);
    if (code != SQLITE_OK || !*place) return code;
    if (madvise((void *)*place, (size_t)size, MADV_POPULATE_WRITE) && errno == EFAULT) {
        *place = NULL;
        return SQLITE_IOERR_SHMSIZE;
    }
    return SQLITE_OK;
}

/// Before the first statement of a connection. The result is to be freed after the connection was closed; NULL where there is nothing
/// to be done, or no memory.
static inline void *kv_require_index_room(sqlite3 *connection) {
    sqlite3_file *file = NULL;
    if (sqlite3_file_control(connection, "main", SQLITE_FCNTL_FILE_POINTER, &file) || !file || !file->pMethods) return NULL;
    if (file->pMethods->iVersion < 2 || !file->pMethods->xShmMap) return NULL;
    struct kv_index_methods *index = malloc(sizeof *index);
    if (!index) return NULL;
    index->original = file->pMethods;
    index->methods = *file->pMethods;
    index->methods.xShmMap = kv_map_index;
    file->pMethods = &index->methods;
    return index;
}

/// The system's error of the last write to the log that failed; 0 when there is none. `sqlite3_system_errno` doesn't have it after a
/// COMMIT, for which SQLite asks nobody.
static inline int kv_log_errno(sqlite3 *connection) {
    sqlite3_file *file = NULL;
    int number = 0;
    if (sqlite3_file_control(connection, "main", SQLITE_FCNTL_JOURNAL_POINTER, &file) || !file || !file->pMethods) return 0;
    return file->pMethods->xFileControl(file, SQLITE_FCNTL_LAST_ERRNO, &number) ? 0 : number;
}

/// How many bytes the database lacks of the pages that its header counts (SQLite's file format, 1.3.7); 0 when that can't be told. Looks
/// through the connection's own file: to open the database beside it and close that again would take away the locks that SQLite has
/// on it (fcntl(2)), and the next program to end its work with the database would remove the log under the connection.
static inline sqlite3_int64 kv_missing_bytes(sqlite3 *connection) {
    sqlite3_file *file = NULL;
    sqlite3_int64 size = 0;
    unsigned char head[96];
    if (sqlite3_file_control(connection, "main", SQLITE_FCNTL_FILE_POINTER, &file) || !file || !file->pMethods) return 0;
    if (file->pMethods->xRead(file, head, sizeof head, 0) || file->pMethods->xFileSize(file, &size)) return 0;
    // Otherwise an old program wrote last, which doesn't keep the number of pages.
    for (int byte = 0; byte < 4; byte++) {
        if (head[24 + byte] != head[92 + byte]) return 0;
    }
    sqlite3_int64 page = head[16] << 8 | head[17];
    sqlite3_int64 pages = (sqlite3_int64)head[28] << 24 | head[29] << 16 | head[30] << 8 | head[31];
    sqlite3_int64 missing = pages * (page == 1 ? 65536 : page) - size;
    return missing > 0 ? missing : 0;
}
