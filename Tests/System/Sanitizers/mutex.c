// A contended Mutex is handed over by the kernel, in a part of Swift's library that ThreadSanitizer does not see. It would
// therefore report races on everything that a Mutex protects. These functions replace that part's entry points, call the
// originals, and announce the handover.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <sanitizer/tsan_interface.h>
#include <stdbool.h>
#include <stdint.h>

#define LOCK "$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF"
#define TRY_LOCK "$s15Synchronization12_MutexHandleV12_tryLockSlowSbyF"
#define UNLOCK "$s15Synchronization12_MutexHandleV11_unlockSlowyyF"

typedef __attribute__((swiftcall)) void lock_function(uint32_t thread, void *mutex __attribute__((swift_context)));
typedef __attribute__((swiftcall)) bool try_lock_function(void *mutex __attribute__((swift_context)));
typedef __attribute__((swiftcall)) void unlock_function(void *mutex __attribute__((swift_context)));

static lock_function *original_lock;
static try_lock_function *original_try_lock;
static unlock_function *original_unlock;

__attribute__((constructor)) static void find_originals(void) {
    original_lock = dlsym(RTLD_NEXT, LOCK);
    original_try_lock = dlsym(RTLD_NEXT, TRY_LOCK);
    original_unlock = dlsym(RTLD_NEXT, UNLOCK);
}

lock_function announced_lock __asm__(LOCK);
try_lock_function announced_try_lock __asm__(TRY_LOCK);
unlock_function announced_unlock __asm__(UNLOCK);

__attribute__((swiftcall)) void announced_lock(uint32_t thread, void *mutex __attribute__((swift_context))) {
    original_lock(thread, mutex);
    __tsan_acquire(mutex);
}

__attribute__((swiftcall)) bool announced_try_lock(void *mutex __attribute__((swift_context))) {
    bool is_locked = original_try_lock(mutex);
    if (is_locked) __tsan_acquire(mutex);
    return is_locked;
}

__attribute__((swiftcall)) void announced_unlock(void *mutex __attribute__((swift_context))) {
    __tsan_release(mutex);
    original_unlock(mutex);
}
