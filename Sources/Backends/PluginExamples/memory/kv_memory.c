/* The interface on one page: a list in memory, sorted by partition, space and key. To learn from, not for data. */
#include "kv_backend.h"
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

typedef struct entry { struct entry *next; uint64_t place; kv_span key, value; char bytes[]; } entry;
struct kv_store { pthread_rwlock_t lock; entry *first; uint64_t keys; };

static uint64_t place(uint32_t partition, uint32_t space) { return (uint64_t)partition << 1 | space; }
static int starts(kv_span key, kv_span with) {
    return key.count >= with.count && (!with.count || !memcmp(key.bytes, with.bytes, with.count));
}
static int is(const entry *one, uint64_t place, kv_span key) {
    return one && one->place == place && one->key.count == key.count && starts(one->key, key);
}
/* The link to the first entry that is not in front of the key. */
static entry **find(entry **link, uint64_t place, kv_span key) {
    for (entry *one; (one = *link) && one->place <= place; link = &one->next) {
        size_t most = one->key.count < key.count ? one->key.count : key.count;
        int order = one->place < place ? -1 : most ? memcmp(one->key.bytes, key.bytes, most) : 0;
        if (order > 0 || (order == 0 && one->key.count >= key.count)) break;
    }
    return link;
}
static void drop(kv_store *store, entry **link) {
    entry *one = *link;
    store->keys -= !(one->place & 1), *link = one->next, free(one);
}
static int32_t memory_open(const kv_open *request, kv_store **store, kv_error *error) {
    if (request->option_count) return strcpy(error->message, "this backend has no options"), KV_INVALID;
    if (!(*store = calloc(1, sizeof **store))) return strcpy(error->message, "out of memory"), KV_IO;
    return pthread_rwlock_init(&(*store)->lock, NULL), KV_OK;
}
static int32_t memory_read(kv_store *store, uint32_t space, uint32_t partition, kv_span key, size_t most,
                           kv_sink sink, void *context, kv_error *error) {
    (void)most, (void)error, pthread_rwlock_rdlock(&store->lock);
    entry *one = *find(&store->first, place(partition, space), key);
    if (is(one, place(partition, space), key)) sink(context, one->value);
    return pthread_rwlock_unlock(&store->lock), KV_OK;
}
static int32_t memory_scan(kv_store *store, const kv_scan *request, kv_visit visit, void *context, kv_error *error) {
    (void)error, pthread_rwlock_rdlock(&store->lock);
    uint64_t records = place(request->partition, KV_RECORDS);
    entry *one = *find(find(&store->first, records, request->prefix), records, request->after);
    if (request->after.count && is(one, records, request->after)) one = one->next;
    while (one && one->place == records && starts(one->key, request->prefix) && !visit(context, one->key, one->value))
        one = one->next;
    return pthread_rwlock_unlock(&store->lock), KV_OK;
}
static int32_t memory_apply(kv_store *store, const kv_operation *operations, size_t count, kv_error *error) {
    int32_t code = KV_OK;
    pthread_rwlock_wrlock(&store->lock);
    for (const kv_operation *one = operations; one < operations + count && !code; one++) {
        uint64_t at = place(one->partition, one->kind == KV_WIPE ? 0 : one->space);
        entry **link = find(&store->first, at, one->key), *new;
        if (one->kind != KV_WIPE && is(*link, at, one->key)) drop(store, link);
        while (one->kind == KV_WIPE && *link && (*link)->place >> 1 == one->partition) drop(store, link);
        if (one->kind != KV_PUT) continue;
        if ((new = malloc(sizeof *new + one->key.count + one->value.count))) {
            *new = (entry){*link, at, {new->bytes, one->key.count}, {new->bytes + one->key.count, one->value.count}};
            memcpy(new->bytes, one->key.bytes, one->key.count);
            if (one->value.count) memcpy(new->bytes + one->key.count, one->value.bytes, one->value.count);
            store->keys += !one->space, *link = new;
        } else code = KV_FULL, strcpy(error->message, "out of memory");
    }
    return pthread_rwlock_unlock(&store->lock), code;
}
static int32_t memory_statistics(kv_store *store, kv_statistics *statistics, kv_error *error) {
    (void)error, pthread_rwlock_rdlock(&store->lock), statistics->keys = store->keys;
    return pthread_rwlock_unlock(&store->lock), KV_OK;
}
static int32_t memory_close(kv_store *store, kv_error *error) {
    while (store->first) drop(store, &store->first);
    return (void)error, pthread_rwlock_destroy(&store->lock), free(store), KV_OK;
}
const kv_backend_table *kv_backend_plugin(uint32_t host_abi) {
    static const kv_backend_table table = {
        KV_BACKEND_ABI, sizeof table, "memory", "a sorted list in memory", KV_ORDERED_SCAN, 128 << 20,
        memory_open, memory_read, memory_scan, memory_apply, memory_statistics, memory_close, memory_close};
    return host_abi == KV_BACKEND_ABI ? &table : NULL;
}
