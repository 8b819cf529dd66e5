// LMDB's reader table and SQLite's WAL index are small files that every user of a database maps for writing. After each writeback, btrfs
// reserves metadata space on the next write to such a page, even if the file is preallocated and not copy-on-write. Over quota that
// fails, and the write gets SIGBUS.
//
// The files only coordinate processes, and the first process to open the database rebuilds them. So this process can continue with a
// private copy, provided that it locks all others out. The lock is released when the library closes the file (fcntl(2)).

#include "shared_maps.h"
#include "faults.h"

#include <fcntl.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

enum { maximum_names = 4, maximum_line = 4096 + 128 };

static struct {
    char name[32];
    int lock_byte;
} files[maximum_names];
static atomic_int file_count;
static atomic_uint detached;

unsigned kv_faults_detached_mappings(void) { return detached; }

/// -1 if the name is not registered.
static int lock_byte_of(const char *name) {
    for (int index = 0; index < file_count; index++) {
        if (!strcmp(files[index].name, name)) return files[index].lock_byte;
    }
    return -1;
}

void kv_shared_map_register(const char *name, int lock_byte) {
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    pthread_mutex_lock(&lock);
    if (lock_byte_of(name) < 0 && file_count < maximum_names && strlen(name) < sizeof files[0].name) {
        strcpy(files[file_count].name, name);
        files[file_count].lock_byte = lock_byte;
        file_count++;
    }
    pthread_mutex_unlock(&lock);
}

#ifndef MADV_POPULATE_WRITE
#define MADV_POPULATE_WRITE 23
#endif

struct mapping {
    uintptr_t start, end, offset;
    bool is_shared;
    const char *path;
};

/// Consumes a hexadecimal number and the separator after it.
static uintptr_t take_number(const char **text) {
    static const char digits[] = "0123456789abcdef";
    uintptr_t number = 0;
    for (const char *digit; **text && (digit = strchr(digits, *(*text)++));) number = number << 4 | (uintptr_t)(digit - digits);
    return number;
}

/// Parses "START-END PERMISSIONS OFFSET DEVICE INODE PATH" (proc(5)). Returns whether it is a writable file mapping around `address`.
static bool parse(const char *line, uintptr_t address, struct mapping *map) {
    map->start = take_number(&line);
    map->end = take_number(&line);
    if (address < map->start || address >= map->end || strlen(line) < 5 || line[1] != 'w') return false;
    map->is_shared = line[3] == 's';
    line += 5;
    map->offset = take_number(&line);
    map->path = strchr(line, '/');
    return map->path;
}

/// The result is valid until the next call.
static bool find(uintptr_t address, struct mapping *map) {
    // Static, because a signal stack is small.
    static char line[maximum_line], chunk[4096];
    int maps = open("/proc/self/maps", O_RDONLY | O_CLOEXEC);
    if (maps < 0) return false;
    bool found = false;
    size_t length = 0;
    for (ssize_t count; !found && (count = read(maps, chunk, sizeof chunk)) > 0;) {
        for (ssize_t index = 0; index < count && !found; index++) {
            if (chunk[index] == '\n') {
                line[length] = 0;
                length = 0;
                found = parse(line, address, map);
            } else if (length < sizeof line - 1) {
                line[length++] = chunk[index];
            }
        }
    }
    close(maps);
    return found;
}

static bool rescue(uintptr_t address) {
    static _Thread_local unsigned retried_after;
    struct mapping map;
    if (!find(address, &map)) return false;
    int lock_byte = lock_byte_of(strrchr(map.path, '/') + 1);
    if (lock_byte < 0) return false;
    if (!map.is_shared) {
        // Another thread may just have detached it. A second fault has another cause, such as a truncated file.
        bool is_first = retried_after != detached;
        retried_after = detached;
        return is_first;
    }
    // Never closed: that would release every lock that this process has on the file.
    int file = open(map.path, O_RDWR | O_CLOEXEC);
    if (file < 0) return false;
    void *start = (void *)map.start;
    size_t length = map.end - map.start;
    struct flock exclusive = {.l_type = F_WRLCK, .l_whence = SEEK_SET, .l_start = lock_byte, .l_len = 1};
    while (fcntl(file, F_SETLK, &exclusive)) {
        // Another process relies on the shared content: wait until it exits or there is space.
        poll(NULL, 0, 100);
        if (!madvise(start, length, MADV_POPULATE_WRITE)) return true;
    }
    // A private mapping starts with the page cache's content, so concurrent writes by other threads are kept.
    if (mmap(start, length, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_FIXED, file, (off_t)map.offset) == MAP_FAILED) return false;
    detached++;
    return true;
}

bool kv_shared_map_rescue(void *address) {
    // Detaching twice would discard what was written in between.
    static atomic_flag busy = ATOMIC_FLAG_INIT;
    while (atomic_flag_test_and_set(&busy)) poll(NULL, 0, 1);
    bool result = rescue((uintptr_t)address);
    atomic_flag_clear(&busy);
    return result;
}
