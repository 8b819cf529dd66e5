// Watchers on the first port, and the writes that they must see. A wave is one event for each watcher. The next wave
// starts when all have seen it, so a lost event fails the run after the plan's seconds.
//
// Prints its counters when all watches are open, and after each command, which is one byte on standard input:
//   w  writes a wave, and waits until all watchers are current
//   k  expects a kill of the first port's server: from now on, it uses the other ports and retries after errors
#include "watchers.h"

#include <poll.h>
#include <unistd.h>

enum { WORKERS = 64, OPENING = 128, PREFIX_KEYS = 10 };
static const double RETRY_SECONDS = 0.1, SCAN_SECONDS = 0.01;

// Sends a put, or the listing that a watcher needs after a reset.
typedef struct {
    Call call;
    Link link;
    Watcher *watcher;
    bool is_listing;
    double retry_at;
} Worker;

Watcher watchers[MAX_WATCHERS];
bool has_distinct_keys;

static Worker workers[WORKERS];
static bool expects_kill;
static long wave, next_key, unwritten, unseen, unlisted, busy, opened, started, following, disconnected;
static long events, repeats, resets, retries;
static double resumed_at, listed_at;

static long stream_count(void) { return plan.is_multiplexed ? 1 : plan.count; }
static int survivor(long index) { return plan.ports[1 + index % (plan.port_count - 1)]; }

void note_following(Watcher *watcher, bool is_following) {
    if (is_following && !watcher->is_following) resumed_at = now();
    following += is_following - watcher->is_following;
    watcher->is_following = is_following;
}

void note_reset(Watcher *watcher) {
    if (watcher->has_started) {
        resets++;
        unlisted += !watcher->must_list;
        watcher->must_list = true;
        note_following(watcher, false);
    }
    started += !watcher->has_started;
    watcher->has_started = true;
}

// Returns whether the value is new to the watcher.
static bool see(Watcher *watcher, const char *value) {
    char digits[10] = "";
    long seen = atol(memcpy(digits, value + VALUE_BYTES - 9, 9));
    if (seen < 1 || seen > wave) fail("the watcher of %s got a value that was not written", watcher->key);
    if (seen <= watcher->wave) return false;
    watcher->wave = seen;
    unseen--;
    return true;
}

void note_put(Watcher *watcher, Bytes key, Bytes value) {
    size_t length = strlen(watcher->key);
    if (key.length < length || memcmp(key.start, watcher->key, length) || value.length != VALUE_BYTES)
        fail("the watcher of %s got a wrong event for %.*s", watcher->key, (int)key.length, key.start);
    if (see(watcher, value.start)) events++;
    else repeats++;
}

static void on_broken(Call *call, const char *reason) {
    Watcher *watcher = call->owner;
    if (!expects_kill || call->status / 100 == 4) fail("a watch failed after %ld had opened: %.600s", started, reason);
    for (int index = 0; index < plan.count / stream_count(); index++) note_following(watcher + index, false);
    bool is_retry = watcher->link.port != plan.ports[0];
    retries += is_retry && !watcher->retry_at;
    disconnected += !watcher->retry_at;
    watcher->retry_at = now() + is_retry * RETRY_SECONDS;
}

static void on_done(Call *call, Bytes response) {
    Worker *worker = call->owner;
    if (worker->is_listing) {
        for (const char *value = response.start; (value = after(value, VALUE_FIELD));) {
            if (strchrnul(value, '"') - value != VALUE_BYTES) fail("a listing has a wrong value: %.200s", value);
            see(worker->watcher, value);
        }
        listed_at = now();
    }
    worker->watcher = NULL;
    busy--;
}

// A put may be repeated after an unknown outcome, because watchers deduplicate by the wave's number.
static void on_failed(Call *call, const char *reason) {
    if (!expects_kill || call->status / 100 == 4) fail("a request failed: %.600s", reason);
    ((Worker *)call->owner)->retry_at = now() + RETRY_SECONDS;
}

static void send_request(Worker *worker) {
    char text[128];
    const char *key = worker->watcher->key;
    worker->retry_at = 0;
    if (worker->is_listing) {
        sprintf(text, has_distinct_keys ? "GET /kv/%s" : "GET /keys?prefix=%s&values=true", key);
        return http_call(&worker->call, on_done, text, "", "");
    }
    if (!has_distinct_keys) sprintf(text, "%s%06ld", key, next_key % PREFIX_KEYS);
    // An etcd follower that has forwarded a put to a dead leader would otherwise wait for 7 s.
    put_wave(&worker->call, on_done, has_distinct_keys ? key : text, wave, expects_kill);
}

static Watcher *next_unlisted(void) {
    static long index;
    while (!watchers[index].must_list) index = (index + 1) % plan.count;
    watchers[index].must_list = false;
    unlisted--;
    return &watchers[index];
}

static void step(void) {
    static double scan_at;
    double time = now();
    while (opened < stream_count() && opened - started < OPENING) open_watch(&watchers[opened++]);
    if (disconnected && time >= scan_at) {
        for (Watcher *watcher = watchers; watcher < watchers + opened; watcher++) {
            if (!watcher->retry_at || watcher->retry_at > time) continue;
            close_link(&watcher->link);
            watcher->link.port = survivor(watcher - watchers);
            watcher->retry_at = 0;
            disconnected--;
            open_watch(watcher);
        }
        scan_at = now() + SCAN_SECONDS;
    }
    for (Worker *worker = workers; worker < workers + WORKERS; worker++) {
        if (worker->retry_at && worker->retry_at <= time) send_request(worker);
        if (worker->watcher || !(unwritten || unlisted)) continue;
        worker->is_listing = !unwritten;
        worker->watcher = unwritten ? &watchers[--unwritten] : next_unlisted();
        busy++;
        send_request(worker);
    }
    poll_links();
}

static void await_current(void) {
    for (double end = now() + plan.seconds; following < plan.count || unseen || unwritten || unlisted || busy; step())
        if (now() > end)
            fail("after %.1f s, %ld watchers lack event %ld, %ld are not following, and %ld requests are pending",
                 plan.seconds, unseen, wave, plan.count - following, unwritten + unlisted + busy);
}

static void execute(char command) {
    if (command == 'w') {
        wave++;
        unseen = plan.count;
        unwritten = has_distinct_keys ? plan.count : 1;
        await_current();
        next_key++;
    } else if (command == 'k' && plan.port_count > 1) {
        await_current();
        expects_kill = true;
        next_key = 0;  // The killed server is this key's leader.
        for (int index = 0; index < WORKERS; index++) {
            close_link(&workers[index].link);
            workers[index].link.port = survivor(index);
        }
    } else {
        fail("invalid command %c", command);
    }
}

void run_watchers(bool is_distinct) {
    has_distinct_keys = is_distinct;
    for (Watcher *watcher = watchers; watcher < watchers + plan.count; watcher++) {
        sprintf(watcher->key, is_distinct ? "%s%06ld" : "%s", plan.key, watcher - watchers);
        watcher->call = (Call){&watcher->link, watcher, .failed = on_broken, .is_stream = true};
        watcher->link.port = plan.ports[0];
    }
    for (Worker *worker = workers; worker < workers + WORKERS; worker++) {
        // etcd's puts are cheapest on one connection.
        worker->call = (Call){plan.is_etcd ? &workers->link : &worker->link, worker, .failed = on_failed};
        worker->link.port = plan.ports[0];
    }
    await_current();
    for (char command;; execute(command)) {
        printf("{\"events\":%ld,\"repeats\":%ld,\"resets\":%ld,\"retries\":%ld,", events, repeats, resets, retries);
        printf("\"time\":%f,\"resumed_at\":%f,\"listed_at\":%f,\"cpu_seconds\":%f}\n", now(), resumed_at, listed_at,
               read_clock(CLOCK_PROCESS_CPUTIME_ID));
        // The next wave follows immediately, so wait for it here rather than for a timeout of `poll_links`.
        for (int wait = 5; !poll(&(struct pollfd){STDIN_FILENO, POLLIN}, 1, wait); wait = 0) step();
        if (read(STDIN_FILENO, &command, 1) != 1) return;
    }
}
