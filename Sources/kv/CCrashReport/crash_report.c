// Swift's own backtracer needs a second program, which machines without a toolchain lack. It also keeps the process and
// its connections alive while it reads the symbols, which would delay a failover.

#include "crash_report.h"

#include <execinfo.h>
#include <signal.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>

/// The first two frames are the handler and the kernel's return path.
enum { first_frame = 2, maximum_frames = 48 };

/// The linker defines these as the bounds of the executable's code.
extern const char __executable_start[], etext[];

static volatile sig_atomic_t crash_signal;

static char *append_number(char *end, uintptr_t number, unsigned base) {
    if (number >= base) end = append_number(end, number / base, base);
    *end = "0123456789abcdef"[number % base];
    return end + 1;
}

static void give_up(int number) {
    (void)number;
    _exit(128 + crash_signal);
}

/// A blocked log must not keep a crashed process running.
static void limit_time(int number) {
    crash_signal = number;
    signal(SIGALRM, give_up);
    sigset_t timer;
    sigemptyset(&timer);
    sigaddset(&timer, SIGALRM);
    pthread_sigmask(SIG_UNBLOCK, &timer, NULL);
    alarm(2);
}

static void report(int number, siginfo_t *info, void *context) {
    (void)context;
    limit_time(number);
    void *frames[maximum_frames];
    int count = backtrace(frames, maximum_frames);
    char line[160 + maximum_frames * (3 + 2 * sizeof(uintptr_t))];
    char *end = append_number(stpcpy(line, "kv crashed with signal "), number, 10);
    end = stpcpy(end, ". To see where, run this with the same binary: addr2line -ip -e \"$(command -v kv)\"");
    for (int index = first_frame; index < count; index++) {
        // A caller's frame has the address after its call, which may belong to the next line.
        uintptr_t address = (uintptr_t)frames[index] - (index > first_frame);
        if (address < (uintptr_t)__executable_start || address >= (uintptr_t)etext) continue;
        end = append_number(stpcpy(end, " 0x"), address - (uintptr_t)__executable_start, 16);
    }
    *end++ = '\n';
    (void)!write(STDERR_FILENO, line, end - line);
    // The handler has been reset. A fault recurs when it returns, which keeps the fault's details for a core dump.
    if (info->si_code <= 0) raise(number);
}

void kv_report_crashes(void) {
    // The first call loads a library, which a signal handler must not do.
    void *frame;
    backtrace(&frame, 1);
    static const int numbers[] = {SIGILL, SIGTRAP, SIGABRT, SIGBUS, SIGFPE, SIGSEGV};
    struct sigaction previous, action = {.sa_sigaction = report, .sa_flags = SA_SIGINFO | SA_RESETHAND};
    sigemptyset(&action.sa_mask);
    for (size_t index = 0; index < sizeof numbers / sizeof *numbers; index++) {
        if (sigaction(numbers[index], NULL, &previous) == 0 && previous.sa_handler == SIG_DFL) sigaction(numbers[index], &action, NULL);
    }
}
