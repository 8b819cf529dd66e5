// The process that runs the command of `kv lock` or `kv session`, and stops it on time even if kv is paused or killed.
// It is written in C because Swift cannot run between fork and exec.
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "descendants.h"

typedef struct {
    pid_t process;
    int socket;
} kv_watchdog;

typedef struct {
    /// The command's exit code, if `signal` is 0.
    int code;
    int signal;
    /// Whether the deadline passed while the command or one of its descendants was running.
    bool overdue;
} kv_watchdog_result;

/// The clock of deadlines: monotonic milliseconds, including system suspend.
int64_t kv_watchdog_now(void);

/// Forks the watchdog. Call it before opening connections, which the command would inherit.
/// `grace_ms` is the time between SIGTERM and SIGKILL. Returns 0 or an errno value.
int kv_watchdog_create(kv_watchdog *watchdog, char *const *command, int64_t grace_ms);

/// Starts the command, unless the deadline has passed. `owner` may have up to 1099 bytes.
/// With an empty `token`, the environment stays as it is.
void kv_watchdog_start(kv_watchdog watchdog, int64_t deadline, const char *token, const char *fixed_width_token,
                       const char *owner);

/// Sets the time at which the command receives SIGTERM. Has no effect after that signal.
void kv_watchdog_set_deadline(kv_watchdog watchdog, int64_t deadline);

/// Sends a signal to the command.
void kv_watchdog_signal(kv_watchdog watchdog, int number);

/// Blocks until the command and its descendants have exited. If the watchdog was killed, kills them and returns false.
bool kv_watchdog_wait(kv_watchdog watchdog, kv_watchdog_result *result);

/// Waits for the watchdog to exit. Later messages to it are discarded.
void kv_watchdog_finish(kv_watchdog watchdog);

/// Catches HUP, INT, QUIT, TERM, USR1 and USR2, unless they are ignored. Returns 0 or an errno value.
int kv_signals_catch(void);

/// Blocks until a signal is caught. `from_terminal` means that the whole process group received it.
int kv_signals_next(bool *from_terminal);

/// Terminates this process with the signal, which tells a shell to stop its script or loop.
__attribute__((noreturn)) void kv_signals_exit(int number);
