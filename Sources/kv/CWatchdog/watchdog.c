#include "watchdog.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/select.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define NEVER INT64_MAX

enum {
    /// Timeouts stop during system suspend, so the clock is read at least this often.
    TICK_MS = 100,
    /// Descendants get this long to exit after the command, so that a `tee`, for example, can finish writing.
    LINGER_MS = 1000,
};

typedef struct {
    int64_t deadline;
    char token[64], fixed_width_token[64];
    char owner[1100];
} start_message;

/// Carries a signal, or a deadline if `signal` is 0.
typedef struct {
    int64_t signal;
    int64_t deadline;
} update_message;

typedef struct {
    /// -1 after kv has exited.
    int socket;
    /// 0 after the command was reaped.
    pid_t command;
    int64_t deadline, linger_until, kill_at;
    kv_watchdog_result result;
} supervision;

static int64_t earlier(int64_t first, int64_t second) { return first < second ? first : second; }

int64_t kv_watchdog_now(void) {
    struct timespec time;
    clock_gettime(CLOCK_BOOTTIME, &time);
    return (int64_t)time.tv_sec * 1000 + time.tv_nsec / 1000000;
}

/// Fails only if the peer has exited or hangs. A dropped renewal stops the command early, which is safe.
static void post(int socket, const void *message, size_t size) {
    send(socket, message, size, MSG_NOSIGNAL | MSG_DONTWAIT);
}

static bool receive(int socket, void *message, size_t size) {
    ssize_t count;
    while ((count = recv(socket, message, size, MSG_WAITALL)) < 0 && errno == EINTR) {}
    return count == (ssize_t)size;
}

// The watchdog's process

/// Returns the exit code that a shell would use.
static int report_failure(const char *program) {
    int number = errno;
    dprintf(STDERR_FILENO, "kv: cannot run %s: %s\n", program, strerror(number));
    return number == ENOENT ? 127 : 126;
}

/// Executes the command when the start message arrives. Returns an exit code otherwise.
static int await_start(int gate, char *const *command) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    start_message start;
    if (!receive(gate, &start, sizeof start)) return 126;
    close(gate);
    if (start.token[0] == 0 ||
        (setenv("KV_FENCING_TOKEN", start.token, 1) == 0 &&
         setenv("KV_FENCING_TOKEN_FIXED_WIDTH", start.fixed_width_token, 1) == 0 &&
         setenv("KV_LOCK_OWNER", start.owner, 1) == 0)) {
        sigset_t none;
        sigemptyset(&none);
        sigprocmask(SIG_SETMASK, &none, NULL);
        execvp(command[0], command);
    }
    return report_failure(command[0]);
}

/// Forks the command's process in advance, so that the fork does not add to the time under the lock.
/// The process waits for a start message on `gate`. Returns -1 and sets errno on failure.
static pid_t prepare(int socket, char *const *command, int *gate) {
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_STREAM, 0, ends) != 0) return -1;
    pid_t child = fork();
    if (child < 0) return -1;
    if (child == 0) {
        close(socket);
        close(ends[0]);
        _exit(await_start(ends[1], command));
    }
    close(ends[1]);
    *gate = ends[0];
    return child;
}

/// Ends a prepared process that was not started.
static void discard(pid_t child) {
    if (child < 0) return;
    kill(child, SIGKILL);
    waitpid(child, NULL, 0);
}

/// Returns whether any child is still running.
static bool reap(supervision *state) {
    int status;
    pid_t child;
    while ((child = waitpid(-1, &status, WNOHANG)) > 0) {
        if (child != state->command) continue;
        state->command = 0;
        state->linger_until = kv_watchdog_now() + LINGER_MS;
        state->result.code = WIFEXITED(status) ? WEXITSTATUS(status) : 0;
        state->result.signal = WIFSIGNALED(status) ? WTERMSIG(status) : 0;
    }
    return child == 0;
}

static void signal_all(const supervision *state, int number) {
    if (!kv_descendants_signal(number) && state->command) kill(state->command, number);
}

/// Waits for a message from kv or for SIGCHLD.
static void await_event(supervision *state, int64_t milliseconds) {
    fd_set readable;
    FD_ZERO(&readable);
    if (state->socket >= 0) FD_SET(state->socket, &readable);
    sigset_t blocked;
    sigfillset(&blocked);
    sigdelset(&blocked, SIGCHLD);
    struct timespec timeout = {.tv_nsec = milliseconds * 1000000};
    if (pselect(state->socket + 1, &readable, NULL, NULL, &timeout, &blocked) <= 0) return;
    update_message update;
    if (!receive(state->socket, &update, sizeof update)) {
        state->socket = -1;
        state->deadline = earlier(state->deadline, kv_watchdog_now());
    } else if (!update.signal) {
        state->deadline = update.deadline;
    } else if (state->command) {
        kill(state->command, (int)update.signal);
    }
}

static void supervise(supervision *state, int64_t grace_ms) {
    while (true) {
        int64_t now = kv_watchdog_now();
        if (now >= state->deadline) state->result.overdue = true;
        if (!reap(state)) return;
        int64_t stop_at = earlier(state->deadline, state->linger_until);
        if (state->kill_at == NEVER && now >= stop_at) {
            state->kill_at = stop_at + grace_ms;
            if (now < state->kill_at) signal_all(state, SIGTERM);
        }
        if (now >= state->kill_at) signal_all(state, SIGKILL);
        int64_t next = state->kill_at == NEVER ? stop_at : state->kill_at;
        await_event(state, next > now ? earlier(next - now, TICK_MS) : 10);
    }
}

/// The bytes that /proc shows as the command line.
static char *command_line, *command_line_end;

/// glibc calls constructors, before main, with its arguments.
__attribute__((constructor)) static void find_command_line(int count, char **arguments) {
    if (count < 1) return;
    command_line = command_line_end = arguments[0];
    for (int index = 0; index < count && arguments[index] == command_line_end; index++) {
        command_line_end += strlen(arguments[index]) + 1;
    }
}

/// Killing kv by its name or command line must not also kill its watchdog.
static void rename_process(const char *name) {
    prctl(PR_SET_NAME, name);
    if (!command_line) return;
    size_t size = (size_t)(command_line_end - command_line);
    memset(command_line, 0, size);
    snprintf(command_line, size, "%s", name);
}

static void interrupt_wait(int number) {}

static void run_watchdog(int socket, char *const *command, int64_t grace_ms) {
    sigset_t all;
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, NULL);
    sigaction(SIGCHLD, &(struct sigaction){.sa_handler = interrupt_wait}, NULL);
    rename_process("lock-watchdog");
    kv_descendants_adopt();
    int gate = -1;
    pid_t child = prepare(socket, command, &gate);
    int failure = errno;
    // The command stays in kv's process group and so keeps the terminal. Stopping that group must not stop us.
    setsid();
    start_message start;
    if (!receive(socket, &start, sizeof start)) {
        discard(child);
        return;
    }
    supervision state = {
        .socket = socket, .command = child, .deadline = start.deadline, .linger_until = NEVER, .kill_at = NEVER};
    if (kv_watchdog_now() >= start.deadline) {
        state.result.overdue = true;
        discard(child);
    } else if (child < 0) {
        errno = failure;
        state.result.code = report_failure(command[0]);
    } else {
        post(gate, &start, sizeof start);
        close(gate);
        supervise(&state, grace_ms);
    }
    post(socket, &state.result, sizeof state.result);
}

// kv's process

int kv_watchdog_create(kv_watchdog *watchdog, char *const *command, int64_t grace_ms) {
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_STREAM, 0, ends) != 0) return errno;
    kv_descendants_adopt();
    errno = EMFILE;
    pid_t process = ends[1] < FD_SETSIZE ? fork() : -1;
    int failure = process < 0 ? errno : 0;
    if (process <= 0) close(ends[0]);
    if (process == 0) {
        run_watchdog(ends[1], command, grace_ms);
        _exit(0);
    }
    close(ends[1]);
    *watchdog = (kv_watchdog){process, ends[0]};
    return failure;
}

void kv_watchdog_start(kv_watchdog watchdog, int64_t deadline, const char *token, const char *fixed_width_token,
                       const char *owner) {
    start_message start = {.deadline = deadline};
    snprintf(start.token, sizeof start.token, "%s", token);
    snprintf(start.fixed_width_token, sizeof start.fixed_width_token, "%s", fixed_width_token);
    snprintf(start.owner, sizeof start.owner, "%s", owner);
    post(watchdog.socket, &start, sizeof start);
}

void kv_watchdog_set_deadline(kv_watchdog watchdog, int64_t deadline) {
    post(watchdog.socket, &(update_message){.deadline = deadline}, sizeof(update_message));
}

void kv_watchdog_signal(kv_watchdog watchdog, int number) {
    post(watchdog.socket, &(update_message){.signal = number}, sizeof(update_message));
}

bool kv_watchdog_wait(kv_watchdog watchdog, kv_watchdog_result *result) {
    if (receive(watchdog.socket, result, sizeof *result)) return true;
    while (kv_descendants_signal(SIGKILL) && waitpid(-1, NULL, WNOHANG) >= 0) usleep(10000);
    return false;
}

void kv_watchdog_finish(kv_watchdog watchdog) {
    // The descriptor stays open, because another thread may still forward a signal to it.
    shutdown(watchdog.socket, SHUT_RDWR);
    while (waitpid(watchdog.process, NULL, 0) < 0 && errno == EINTR) {}
}
