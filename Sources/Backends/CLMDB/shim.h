#include <lmdb.h>
#include <pthread.h>
#include <setjmp.h>
#include <stddef.h>
#include <unistd.h>

#include <linux/fs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/vfs.h>

/// Empties a file that btrfs writes to a new place with every change, and has it written in place from here on. Returns whether it did.
static inline int kv_write_in_place(int file) {
    struct statfs disk;
    int flags = 0;
    if (fstatfs(file, &disk) || disk.f_type != BTRFS_SUPER_MAGIC) return 0;
    if (ioctl(file, FS_IOC_GETFLAGS, &flags) || flags & FS_NOCOW_FL || ftruncate(file, 0)) return 0;
    flags |= FS_NOCOW_FL;
    return !ioctl(file, FS_IOC_SETFLAGS, &flags);
}

/// Asks for the first kibibyte of `bytes` from memory, all lines at once: whoever reads them soon waits once, not for one line after
/// the other.
static inline void kv_prefetch(const void *bytes, size_t count) {
    const char *start = (const char *)bytes;
    for (size_t offset = 0; offset < count && offset < 1024; offset += 64) __builtin_prefetch(start + offset);
}

// LMDB reads through mapped memory and trusts its pages. An unreadable disk block raises SIGBUS (mmap(2)); a corrupt page can raise
// SIGSEGV or fail an assertion. The guarded calls below return `kv_unreadable` instead, with the help of the handler in CFaults.
//
// That leaves LMDB's function in its middle. One that only reads has changed nothing but its own variables and the cursor. One that
// writes may have changed the transaction: from then on neither the transaction nor the environment may be used for writing, or be
// closed.

/// None of LMDB's own codes.
static const int kv_unreadable = -30700;

/// Defined in CFaults.
void kv_faults_escape(void);

static void kv_failed_assertion(MDB_env *environment, const char *message) {
    (void)environment;
    (void)message;
    kv_faults_escape();
}

static inline void kv_touch(const void *bytes, size_t count) {
    const volatile char *start = (const volatile char *)bytes;
    for (size_t offset = 0; offset < count; offset += 4096) (void)start[offset];
    if (count) (void)start[count - 1];
}

#define KV_GUARDED(guard, call)               \
    sigjmp_buf back;                          \
    if (sigsetjmp(back, 0)) {                 \
        pthread_setspecific(guard, NULL);     \
        return kv_unreadable;                 \
    }                                         \
    pthread_setspecific(guard, &back);        \
    int code = call;                          \
    pthread_setspecific(guard, NULL);         \
    return code

/// `mdb_env_open` divides by the page size in the file, and finds the second meta page with it.
static inline int kv_guarded_open(pthread_key_t guard, MDB_env *environment, const char *path, unsigned int flags) {
    mdb_env_set_assert(environment, kv_failed_assertion);
    KV_GUARDED(guard, mdb_env_open(environment, path, flags, 0600));
}

static inline int kv_get_and_touch(MDB_txn *txn, MDB_dbi database, MDB_val *key, MDB_val *value, size_t most) {
    int code = mdb_get(txn, database, key, value);
    if (code == MDB_SUCCESS) kv_touch(value->mv_data, value->mv_size < most ? value->mv_size : most);
    return code;
}

/// `mdb_get`, after which the first `most` bytes of the value can be read as well.
static inline int kv_guarded_get(
    pthread_key_t guard, MDB_txn *txn, MDB_dbi database, MDB_val *key, MDB_val *value, size_t most) {
    KV_GUARDED(guard, kv_get_and_touch(txn, database, key, value, most));
}

static inline int kv_touch_all(const void *bytes, size_t count) {
    kv_touch(bytes, count);
    return MDB_SUCCESS;
}

/// Whether these bytes of the map can be read: `MDB_SUCCESS` or `kv_unreadable`.
static inline int kv_guarded_look(pthread_key_t guard, const void *bytes, size_t count) {
    KV_GUARDED(guard, kv_touch_all(bytes, count));
}

static inline int kv_cursor_get_and_touch(MDB_cursor *cursor, MDB_val *key, MDB_val *value, MDB_cursor_op operation) {
    int code = mdb_cursor_get(cursor, key, value, operation);
    if (code != MDB_SUCCESS) return code;
    // LMDB stores no longer key.
    return key->mv_size > 511 ? MDB_CORRUPTED : kv_touch_all(key->mv_data, key->mv_size);
}

/// `mdb_cursor_get`, after which the key can be read as well.
static inline int kv_guarded_cursor_get(
    pthread_key_t guard, MDB_cursor *cursor, MDB_val *key, MDB_val *value, MDB_cursor_op operation) {
    KV_GUARDED(guard, kv_cursor_get_and_touch(cursor, key, value, operation));
}

static inline int kv_guarded_cursor_put(
    pthread_key_t guard, MDB_cursor *cursor, MDB_val *key, MDB_val *value, unsigned int flags) {
    KV_GUARDED(guard, mdb_cursor_put(cursor, key, value, flags));
}

static inline int kv_guarded_cursor_del(pthread_key_t guard, MDB_cursor *cursor) {
    KV_GUARDED(guard, mdb_cursor_del(cursor, 0));
}

static inline int kv_guarded_put(pthread_key_t guard, MDB_txn *txn, MDB_dbi database, MDB_val *key, MDB_val *value) {
    KV_GUARDED(guard, mdb_put(txn, database, key, value, 0));
}

static inline int kv_guarded_del(pthread_key_t guard, MDB_txn *txn, MDB_dbi database, MDB_val *key) {
    KV_GUARDED(guard, mdb_del(txn, database, key, NULL));
}

static inline int kv_guarded_commit(pthread_key_t guard, MDB_txn *txn) {
    KV_GUARDED(guard, mdb_txn_commit(txn));
}
