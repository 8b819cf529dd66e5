// A contended Mutex is handed over by the kernel, in a part of Swift's library that ThreadSanitizer does not see. It would
// therefore report races on everything that a Mutex protects. These functions replace that part's entry points, call the
// originals, and announce the handover.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <sanitizer/tsan_interface.h>
#include <stdint.h>

#define LOCK "$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF"
#define UNLOCK "$s15Synchronization12_MutexHandleV11_unlockSlowyyF"

typedef __attribute__((swiftcall)) void lock_function(uint32_t thread, void *mutex __attribute__((swift_context)));
typedef __attribute__((swiftcall)) void unlock_function(void *mutex __attribute__((swift_context)));

static lock_function *original_lock;
static unlock_function *original_unlock;

__attribute__((constructor)) static void find_originals(void) {
    original_lock = dlsym(RTLD_NEXT, LOCK);
    original_unlock = dlsym(RTLD_NEXT, UNLOCK);
}

lock_function announced_lock __asm__(LOCK);
unlock_function announced_unlock __asm__(UNLOCK);

__attribute__((swiftcall)) void announced_lock(uint32_t thread, void *mutex __attribute__((swift_context))) {
    original_lock(thread, mutex);
    __tsan_acquire(mutex);
}

__attribute__((swiftcall)) void announced_unlock(void *mutex __attribute__((swift_context))) {
    __tsan_release(mutex);
    original_unlock(mutex);
}
