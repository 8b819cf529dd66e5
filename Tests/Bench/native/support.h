// Errors, clocks and arguments of the load generators.
#pragma once
#include <time.h>

_Noreturn void fail(const char *format, ...) __attribute__((format(printf, 1, 2)));
double read_clock(clockid_t);
// Monotonic seconds, on the same clock as Python's time.monotonic().
double now(void);
long number(const char *name, const char *text, long minimum, long maximum);
