/* Preloaded into a server: kills it before its Nth sync or rename, where N is the value of KILL_AT_SYNC. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>

static void step(void) {
    static atomic_int count;
    if (++count == atoi(getenv("KILL_AT_SYNC"))) raise(SIGKILL);
}

#define STEP(name, parameters, arguments)                               \
    int name parameters {                                               \
        step();                                                         \
        return ((int (*) parameters)dlsym(RTLD_NEXT, #name))arguments; \
    }

STEP(fsync, (int file), (file))
STEP(fdatasync, (int file), (file))
STEP(rename, (const char *from, const char *to), (from, to))
