// Preloaded into a client to slow down lookups of "localhost".
// A lookup takes 0.6 s while the file SLOW_NAMES exists, and does not return while the file HUNG_NAMES exists.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static bool exists(const char *variable) {
    const char *path = getenv(variable);
    return path && access(path, F_OK) == 0;
}

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    if (name && strcmp(name, "localhost") == 0) {
        if (exists("SLOW_NAMES")) usleep(600000);
        while (exists("HUNG_NAMES")) usleep(10000);
    }
    __typeof__(getaddrinfo) *original = (__typeof__(getaddrinfo) *)dlsym(RTLD_NEXT, "getaddrinfo");
    return original(name, service, hints, found);
}
