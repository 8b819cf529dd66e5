#ifndef KV_FAULTS_H
#define KV_FAULTS_H

#include <pthread.h>

// Storage libraries report some disk faults as signals instead of error codes. This module is the process's handler for those signals.
// It is installed on first use, and passes any signal that it does not recognize to the previous handler.

/// Thread-specific keys. While a thread stores a `sigjmp_buf *` under one, a fault jumps there instead of killing the process.
/// The write key does not catch a stray memory access: the call may already have overwritten the heap.
pthread_key_t kv_faults_read_key(void);
pthread_key_t kv_faults_write_key(void);

/// Jumps out of the current thread's guarded call. Returns if there is none.
void kv_faults_escape(void);

/// If the current thread crashes, appends one byte to the file at `path` first. `path` must stay valid until a call with NULL.
void kv_faults_count_crash_in(const char *path);

/// Survives writes to shared mappings of files named `name` when the file system has no space for them; see shared_maps.c.
/// Every process that uses such a file must hold a read lock on `lock_byte`. At most 4 different names of up to 31 bytes are kept.
void kv_faults_protect_mapping(const char *name, int lock_byte);

/// How many mappings have been detached from their files so far.
unsigned kv_faults_detached_mappings(void);

#endif
