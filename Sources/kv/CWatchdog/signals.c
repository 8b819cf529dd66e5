#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stddef.h>
#include <unistd.h>

#include "watchdog.h"

enum { FROM_TERMINAL = 0x80 };

static int queue[2];
static sigset_t caught;
static bool leads_session;

static void record(int number, siginfo_t *info, void *context) {
    int saved = errno;
    bool from_kernel = info->si_code == SI_KERNEL;
    // A terminal sends its hangup only to the session leader.
    unsigned char byte = number | (from_kernel && !(number == SIGHUP && leads_session) ? FROM_TERMINAL : 0);
    while (write(queue[1], &byte, 1) < 0 && errno == EINTR) {}
    errno = saved;
}

int kv_signals_catch(void) {
    if (pipe(queue) != 0 || fcntl(queue[1], F_SETFL, O_NONBLOCK) != 0) return errno;
    leads_session = getsid(0) == getpid();
    sigemptyset(&caught);
    const int numbers[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
    for (size_t index = 0; index < sizeof numbers / sizeof *numbers; index++) {
        struct sigaction old, action = {.sa_sigaction = record, .sa_flags = SA_SIGINFO | SA_RESTART};
        sigaction(numbers[index], NULL, &old);
        if (old.sa_handler == SIG_IGN) continue;
        sigaction(numbers[index], &action, NULL);
        sigaddset(&caught, numbers[index]);
    }
    return 0;
}

int kv_signals_next(bool *from_terminal) {
    // The threads of Swift's runtime block signals.
    pthread_sigmask(SIG_UNBLOCK, &caught, NULL);
    unsigned char byte = 0;
    while (read(queue[0], &byte, 1) < 0 && errno == EINTR) {}
    *from_terminal = byte & FROM_TERMINAL;
    return byte & ~FROM_TERMINAL;
}

void kv_signals_exit(int number) {
    signal(number, SIG_DFL);
    pthread_sigmask(SIG_UNBLOCK, &caught, NULL);
    raise(number);
    _exit(128 + number);
}
