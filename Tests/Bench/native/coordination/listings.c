// Linearizable listings of a prefix, with values. Each must return the expected number of keys. Each listing replaces
// a "###" in the prefix with a random number of three digits.
#include "loads.h"

enum { LISTERS = 16, RANGE_KVS = 2 };

static Call calls[LISTERS];
static long listed[LISTERS], completed;
static char prefixes[LISTERS][40];
static Handler on_page;

static void request_page(Call *call, const char *cursor) {
    char text[1024], *prefix = prefixes[call - calls];
    if (!*cursor) {
        char *digits = strstr(strcpy(prefix, plan.key), "###");
        for (int index = 0; digits && index < 3; index++) digits[index] = '0' + random() % 10;
    }
    if (plan.is_etcd) {
        grpc_add(call, text, write_prefix(text, prefix));
        return grpc_call(call, on_page, "/etcdserverpb.KV/Range", NULL);
    }
    snprintf(text, sizeof text, "GET /keys?prefix=%s&values=true&limit=1000%s%.*s", prefix, *cursor ? "&cursor=" : "",
             (int)strcspn(cursor, "\""), cursor);
    http_call(call, on_page, text, "", "");
}

static void on_page(Call *call, Bytes page) {
    long *count = &listed[call - calls];
    if (plan.is_etcd) {
        for (Bytes record; (record = next_field(&page, RANGE_KVS)).start;)
            *count += find_field(record, RECORD_VALUE).length == VALUE_BYTES;
    } else {
        for (const char *value = page.start; (value = after(value, VALUE_FIELD));)
            *count += strchrnul(value, '"') - value == VALUE_BYTES;
        const char *cursor = after(page.start, "\"next_cursor\":\"");
        if (cursor) return request_page(call, cursor);
    }
    if (*count != plan.count) fail("a listing has %ld valid keys instead of %ld", *count, plan.count);
    *count = 0;
    completed++;
    request_page(call, "");
}

void run_listings(void) {
    for (int index = 0; index < LISTERS; index++) {
        calls[index].link = link_of(index);
        request_page(&calls[index], "");
    }
    measure_rate(&completed, LISTERS);
}
