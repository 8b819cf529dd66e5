// Opens, resumes and decodes the watches of kvstore and etcd.
#include "watchers.h"

// Field numbers from etcd's rpc.proto and kv.proto.
enum { WATCH_CREATE = 1, CREATE_REVISION = 3, CREATE_ID = 7, PUT_VALUE = 2, RESPONSE_HEADER = 1, HEADER_REVISION = 3 };
enum { WATCH_ID = 2, WATCH_CREATED = 3, WATCH_CANCELED = 4, WATCH_EVENTS = 11, EVENT_RECORD = 2 };

static Bytes string_field(Bytes event, const char *field) {
    const char *text = after(event.start, field);
    if (!text) fail("an event is incomplete: %.600s", event.start);
    return (Bytes){text, strchrnul(text, '"') - text};
}

static void on_event(Call *call, Bytes event) {
    Watcher *watcher = call->owner;
    const char *id = after(event.start, "id: "), *name = after(event.start, "event: ");
    if (id) {
        watcher->last_id.length = 0;
        append(&watcher->last_id, "Last-Event-ID: ", 15);
        append(&watcher->last_id, id, strchrnul(id, '\n') - id);
        append(&watcher->last_id, "\r\n", 2);
    }
    if (!name) return;
    if (!strncmp(name, "put\n", 4))
        return note_put(watcher, string_field(event, "\"key\":\""), string_field(event, VALUE_FIELD));
    if (!strncmp(name, "reset\n", 6)) note_reset(watcher);
    else if (strncmp(name, "heartbeat\n", 10)) fail("unexpected event: %.600s", event.start);
    note_following(watcher, watcher->has_started && !strstr(name, "\"behind\":true"));
}

static void on_message(Call *call, Bytes message) {
    uint64_t id = find_field(message, WATCH_ID).integer;
    if (id < 1 || id > (uint64_t)plan.count || find_field(message, WATCH_CANCELED).start) fail("etcd canceled a watch");
    Watcher *watcher = &watchers[id - 1];
    if (find_field(message, WATCH_CREATED).start) {
        if (!watcher->has_started) {
            watcher->revision = find_field(find_field(message, RESPONSE_HEADER), HEADER_REVISION).integer;
            note_reset(watcher);
        }
        note_following(watcher, true);
    }
    for (Bytes event; (event = next_field(&message, WATCH_EVENTS)).start;) {
        Bytes record = find_field(event, EVENT_RECORD);
        watcher->revision = find_field(record, RECORD_REVISION).integer;
        note_put(watcher, find_field(record, RECORD_KEY), find_field(record, RECORD_VALUE));
    }
}

static void add_watch(Call *call, const Watcher *watcher) {
    char create[200], message[256];
    size_t used = has_distinct_keys ? write_field(create, REQUEST_KEY, watcher->key, strlen(watcher->key))
                                    : write_prefix(create, watcher->key);
    if (watcher->has_started) used += write_integer(create + used, CREATE_REVISION, watcher->revision + 1);
    used += write_integer(create + used, CREATE_ID, watcher - watchers + 1);
    grpc_add(call, message, write_field(message, WATCH_CREATE, create, used));
}

void open_watch(Watcher *watcher) {
    if (plan.is_etcd) {
        for (int index = 0; index < (plan.is_multiplexed ? plan.count : 1); index++)
            add_watch(&watcher->call, watcher + index);
        return grpc_call(&watcher->call, on_message, "/etcdserverpb.Watch/Watch", NULL);
    }
    char target[128];
    sprintf(target, "GET /watch?%s=%s", has_distinct_keys ? "key" : "prefix", watcher->key);
    char headers[4096];
    snprintf(headers, sizeof headers, "Accept: text/event-stream;progress=true\r\n%s", watcher->last_id.start ?: "");
    http_call(&watcher->call, on_event, target, headers, "");
}

void put_wave(Call *call, Handler *handle, const char *key, long wave, bool has_short_timeout) {
    char value[VALUE_BYTES + 1], target[128], body[256];
    sprintf(value, "%0*ld", VALUE_BYTES, wave);
    if (plan.is_etcd) {
        size_t used = write_field(body, REQUEST_KEY, key, strlen(key));
        grpc_add(call, body, used + write_field(body + used, PUT_VALUE, value, VALUE_BYTES));
        return grpc_call(call, handle, "/etcdserverpb.KV/Put", has_short_timeout ? "1S" : NULL);
    }
    sprintf(target, "PUT /kv/%s%s", key, has_short_timeout ? "?timeout=1000" : "");
    sprintf(body, "{" VALUE_FIELD "%s\"}", value);
    http_call(call, handle, target, "", body);
}
