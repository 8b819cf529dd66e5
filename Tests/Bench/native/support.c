#include "support.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

void fail(const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    vfprintf(stderr, format, arguments);
    va_end(arguments);
    fputc('\n', stderr);
    exit(1);
}

double read_clock(clockid_t clock) {
    struct timespec time;
    if (clock_gettime(clock, &time)) fail("cannot read a clock: %m");
    return time.tv_sec + time.tv_nsec / 1e9;
}

double now(void) { return read_clock(CLOCK_MONOTONIC); }

long number(const char *name, const char *text, long minimum, long maximum) {
    char *end;
    long value = strtol(text, &end, 10);
    if (end == text || *end || value < minimum || value > maximum) fail("%s must be %ld to %ld", name, minimum, maximum);
    return value;
}
