// Contenders that release a lock as soon as they have it, and queue again. kvstore gets the protocol of
// docs/writing-a-client.md, and etcd its Lock service. The TTLs outlast the run, so neither side renews.
#include "loads.h"

// Field numbers from etcd's rpc.proto and v3lock.proto.
enum { GRANT_TTL = 1, GRANTED_ID = 2, LOCK_NAME = 1, LOCK_LEASE = 2, LOCKED_KEY = 2 };

#define ABSENT "{\"key\":\"%s\",\"exists\":false}"
#define GET "{\"op\":\"get\",\"key\":\"%s\"}"
#define PUT "{\"op\":\"put\",\"key\":\"%s\",\"value\":\"%032ld\",\"ttl\":7200}"
#define DELETE "{\"op\":\"delete\",\"key\":\"%s\"}"
#define TRANSACT(contender, handler, ...)                              \
    do {                                                               \
        char json[2048];                                               \
        snprintf(json, sizeof json, __VA_ARGS__);                      \
        http_call(&(contender)->call, handler, "POST /txn", "", json); \
    } while (0)

typedef struct {
    Call call, watch;
    Link watch_link;
    uint64_t lease;
    long ticket;
    char place[128], ahead[128];
    bool is_queued, is_checking;
} Contender;

static Contender contenders[MAX_CLIENTS];
static char tail[80];
static long tickets, handovers;
static Handler etcd_lock, acquire, on_taken;

static void etcd_unlock(Call *call, Bytes response) {
    char message[256];
    Bytes key = find_field(response, LOCKED_KEY);
    if (!key.start || key.length > 128) fail("etcd has not returned the lock's key");
    handovers++;
    grpc_add(call, message, write_field(message, REQUEST_KEY, key.start, key.length));
    grpc_call(call, etcd_lock, "/v3lockpb.Lock/Unlock", NULL);
}

static void etcd_lock(Call *call, Bytes response) {
    Contender *contender = call->owner;
    if (!contender->lease) contender->lease = find_field(response, GRANTED_ID).integer;
    char message[64];
    size_t used = write_field(message, LOCK_NAME, plan.key, strlen(plan.key));
    grpc_add(call, message, used + write_integer(message + used, LOCK_LEASE, contender->lease));
    grpc_call(call, etcd_unlock, "/v3lockpb.Lock/Lock", NULL);
}

static bool is_committed(Bytes response) { return strstr(response.start, "\"committed\":true"); }

static void take(Contender *contender) {
    close_link(&contender->watch_link);
    if (contender->is_checking) return;  // Its response calls this again.
    // The first waiter follows the holder, and a transaction cannot get a key twice.
    const char *queue = strcmp(contender->ahead, plan.key) ? contender->ahead : tail;
    TRANSACT(contender, on_taken, "{\"if\":[" ABSENT "," ABSENT "],\"then\":[" PUT "],\"else\":[" GET "," GET "]}",
             plan.key, contender->ahead, plan.key, contender->ticket, plan.key, queue);
}

static void on_checked(Call *call, Bytes response) {
    Contender *contender = call->owner;
    contender->is_checking = false;
    call->failed = NULL;
    if (call->status == 404 || !contender->watch_link.socket) take(contender);
}

static void on_check_failed(Call *call, const char *reason) {
    if (call->status != 404) fail("cannot read the preceding place: %.600s", reason);
    on_checked(call, (Bytes){0});
}

// The predecessor's key, with escaped braces.
static void request_ahead(Call *call, Handler *handle, const char *start) {
    char target[256], *end = stpcpy(target, start);
    for (const char *next = ((Contender *)call->owner)->ahead; *next; next++)
        end = stpcpy(end, *next == '{' ? "%7B" : *next == '}' ? "%7D" : (char[]){*next, 0});
    http_call(call, handle, target, "", "");
}

static void on_event(Call *watch, Bytes event) {
    Contender *contender = watch->owner;
    if (strstr(event.start, "event: delete")) return take(contender);
    if (!strstr(event.start, "event: reset")) return;
    if (contender->is_checking) fail("a waiter's watch was reset; repeat the run on an idle machine");
    contender->is_checking = true;
    contender->call.failed = on_check_failed;
    request_ahead(&contender->call, on_checked, "GET /kv/");
}

static void on_joined(Call *call, Bytes response) {
    Contender *contender = call->owner;
    const char *ticket = after(response.start, VALUE_FIELD);
    if (ticket) sprintf(contender->ahead, "%s/%.32s", tail, ticket);
    else strcpy(contender->ahead, plan.key);
    contender->is_queued = true;
    request_ahead(&contender->watch, on_event, "GET /watch?values=false&key=");
}

static void on_taken(Call *call, Bytes response) {
    Contender *contender = call->owner;
    long ticket = contender->ticket;
    if (is_committed(response)) {
        handovers++;
        TRANSACT(contender, acquire,
                 "{\"if\":[{\"key\":\"%s\",\"value\":\"%032ld\"}],\"then\":[" DELETE "," DELETE "," GET "]}", plan.key,
                 ticket, plan.key, contender->place, tail);
    } else if (contender->is_queued) {
        fail("the lock is taken although the preceding waiter has left: %.600s", response.start);
    } else {
        TRANSACT(contender, on_joined, "{\"then\":[" GET "," PUT "," PUT "]}", tail, contender->place, ticket, tail,
                 ticket);
    }
}

static void acquire(Call *call, Bytes release) {
    Contender *contender = call->owner;
    if (release.start && !is_committed(release)) fail("a holder has lost the lock: %.600s", release.start);
    contender->is_queued = false;
    sprintf(contender->place, "%s/%032ld", tail, contender->ticket = ++tickets);
    strcpy(contender->ahead, tail);
    take(contender);
}

void run_locks(void) {
    sprintf(tail, "%s/.queue{%s}", plan.key, plan.key);
    for (int index = 0; index <= plan.count; index++) {  // The waiters and one holder.
        Contender *contender = &contenders[index];
        contender->call = (Call){link_of(index), contender};
        contender->watch = (Call){&contender->watch_link, contender, .is_stream = true};
        contender->watch_link.port = contender->call.link->port;
        if (plan.is_etcd) {
            char message[16];
            grpc_add(&contender->call, message, write_integer(message, GRANT_TTL, 7200));
            grpc_call(&contender->call, etcd_lock, "/etcdserverpb.Lease/LeaseGrant", NULL);
        } else {
            acquire(&contender->call, (Bytes){0});
        }
    }
    measure_rate(&handovers, plan.count + 1);
}
