#include "faults.h"
#include "shared_maps.h"

#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>
#include <unistd.h>

static pthread_key_t read_key, write_key, crash_key;
static struct sigaction previous[NSIG];

static void jump(pthread_key_t key) {
    sigjmp_buf *target = pthread_getspecific(key);
    if (target) siglongjmp(*target, 1);
}

static void count_crash(void) {
    const char *path = pthread_getspecific(crash_key);
    int file = path ? open(path, O_WRONLY | O_CREAT | O_APPEND | O_NOFOLLOW | O_CLOEXEC, 0600) : -1;
    if (file < 0) return;
    // The previous handler may raise another signal.
    pthread_setspecific(crash_key, NULL);
    if (write(file, "x", 1) == 1) fsync(file);
    close(file);
}

static void handle(int number, siginfo_t *info, void *context) {
    (void)context;
    int saved_errno = errno;
    // Otherwise the signal comes from kill(2) or abort(3), and has no address.
    bool is_fault = info->si_code > 0 && number != SIGABRT;
    if (is_fault && number == SIGBUS && kv_shared_map_rescue(info->si_addr)) {
        errno = saved_errno;
        return;
    }
    if (is_fault) {
        jump(read_key);
        bool is_null = info->si_code == SEGV_MAPERR && (uintptr_t)info->si_addr < 4096;
        if (number != SIGSEGV || is_null) jump(write_key);
    }
    if (is_fault || info->si_pid == getpid()) count_crash();
    // A fault recurs when this returns, and reaches the previous handler.
    sigaction(number, &previous[number], NULL);
    if (!is_fault) raise(number);
    errno = saved_errno;
}

static void install_once(void) {
    if (pthread_key_create(&read_key, NULL) || pthread_key_create(&write_key, NULL) || pthread_key_create(&crash_key, NULL)) abort();
    // SA_NODEFER: jumping out of the handler must not leave the signal blocked.
    struct sigaction action = {.sa_sigaction = handle, .sa_flags = SA_SIGINFO | SA_NODEFER | SA_ONSTACK};
    sigemptyset(&action.sa_mask);
    static const int numbers[] = {SIGBUS, SIGSEGV, SIGFPE, SIGABRT};
    for (size_t index = 0; index < sizeof numbers / sizeof *numbers; index++) sigaction(numbers[index], &action, &previous[numbers[index]]);
}

static void install(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, install_once);
}

pthread_key_t kv_faults_read_key(void) {
    install();
    return read_key;
}

pthread_key_t kv_faults_write_key(void) {
    install();
    return write_key;
}

void kv_faults_escape(void) {
    install();
    jump(read_key);
    jump(write_key);
}

void kv_faults_count_crash_in(const char *path) {
    install();
    pthread_setspecific(crash_key, path);
}

void kv_faults_protect_mapping(const char *name, int lock_byte) {
    kv_shared_map_register(name, lock_byte);
    install();
}
