#include "arguments.h"

#include <stddef.h>
#include <sys/auxv.h>
#include <unistd.h>

static int argument_count = 0;
static char *const *arguments = NULL;

/// glibc calls constructors, before main, with its arguments.
__attribute__((constructor)) static void keep_arguments(int count, char *const *given) {
    argument_count = count;
    arguments = given;
}

int kv_argument_count(void) { return argument_count; }

const char *kv_argument(int index) { return index >= 0 && index < argument_count ? arguments[index] : NULL; }

void kv_execute_again(void) {
    const char *path = (const char *)getauxval(AT_EXECFN);
    if (path != NULL && getauxval(AT_SECURE) == 0 && getauxval(AT_BASE) != 0) execv(path, arguments);
}
