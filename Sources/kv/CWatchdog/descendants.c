#include "descendants.h"

#include <dirent.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

/// Callers repeat SIGKILL until no descendant is left, which also reaches those beyond these limits.
enum { MAX_DESCENDANTS = 8192, MAX_DEPTH = 256 };

void kv_descendants_adopt(void) { prctl(PR_SET_CHILD_SUBREAPER, 1); }

/// Returns 0 if the process has exited.
static pid_t parent_of(pid_t process) {
    char text[256];
    snprintf(text, sizeof text, "/proc/%d/stat", process);
    FILE *file = fopen(text, "re");
    if (!file) return 0;
    text[fread(text, 1, sizeof text - 1, file)] = 0;
    fclose(file);
    // The format is "pid (name) state parent ...", and the name can contain parentheses.
    const char *end = strrchr(text, ')');
    pid_t parent;
    return end && sscanf(end, ") %*c %d", &parent) == 1 ? parent : 0;
}

static bool descends_from(pid_t ancestor, pid_t process) {
    for (int depth = 0; depth < MAX_DEPTH && process > 0; depth++) {
        process = parent_of(process);
        if (process == ancestor) return true;
    }
    return false;
}

bool kv_descendants_signal(int number) {
    // The /proc of another PID namespace would name unrelated processes.
    char link[16] = {0};
    pid_t self = getpid();
    if (readlink("/proc/self", link, sizeof link - 1) < 0 || atoi(link) != self) return false;
    DIR *directory = opendir("/proc");
    if (!directory) return false;
    // List first, so that processes started by a cleanup handler do not receive the signal.
    pid_t found[MAX_DESCENDANTS];
    int count = 0;
    for (struct dirent *entry; count < MAX_DESCENDANTS && (entry = readdir(directory));) {
        pid_t process = atoi(entry->d_name);
        if (descends_from(self, process)) found[count++] = process;
    }
    closedir(directory);
    for (int index = 0; index < count; index++) kill(found[index], number);
    return true;
}
