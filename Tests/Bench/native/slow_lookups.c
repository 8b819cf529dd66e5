// Preloaded into a node to model a slow disk that serves any number of reads concurrently.
// The process's first lookup of each benchmark key sleeps. Later lookups do not, as if the key's page were now cached.
#include <dlfcn.h>
#include <fcntl.h>
#include <lmdb.h>
#include <sqlite3.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

enum { MAX_KEYS = 1000000, DIGITS = 12 };

// Shared with uncached.py through the file named by SLOW_LOOKUPS.
static struct {
    atomic_llong delay_micros, delayed;
} *control;
static atomic_bool cached[MAX_KEYS];

#define ORIGINAL(name) \
    static __typeof__(name) *_Atomic original; \
    if (!original) original = (__typeof__(name) *)dlsym(RTLD_NEXT, #name)

__attribute__((constructor)) static void map_control(void) {
    const char *path = getenv("SLOW_LOOKUPS");
    if (!path) return;
    int file = open(path, O_RDWR);
    control = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (control == MAP_FAILED) {
        perror(path);
        exit(1);
    }
    close(file);
}

// Every backend's form of a benchmark key contains "bench" and ends with the key's number.
static void look_up(const char *key, long length) {
    if (!control || !control->delay_micros || !key || length < DIGITS || !memmem(key, length, "bench", 5)) return;
    long number = 0;
    for (const char *digit = key + length - DIGITS; digit < key + length; digit++) {
        if (*digit < '0' || *digit > '9') return;
        number = 10 * number + *digit - '0';
    }
    if (number >= MAX_KEYS || cached[number]) return;
    usleep(control->delay_micros);
    cached[number] = 1;
    control->delayed++;
}

int mdb_get(MDB_txn *transaction, MDB_dbi database, MDB_val *key, MDB_val *value) {
    ORIGINAL(mdb_get);
    look_up(key->mv_data, key->mv_size);
    return original(transaction, database, key, value);
}

// The backend holds its connection from binding the key until it has the row, so this blocks as a slow step would.
int sqlite3_bind_text(sqlite3_stmt *statement, int index, const char *text, int length, void (*release)(void *)) {
    ORIGINAL(sqlite3_bind_text);
    if (sqlite3_stmt_readonly(statement)) look_up(text, length);
    return original(statement, index, text, length, release);
}

int openat(int directory, const char *name, int flags, ...) {
    ORIGINAL(openat);
    va_list arguments;
    va_start(arguments, flags);
    mode_t mode = (flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(arguments, mode_t) : 0;
    va_end(arguments);
    if ((flags & O_ACCMODE) == O_RDONLY) look_up(name, strlen(name));
    return original(directory, name, flags, mode);
}
