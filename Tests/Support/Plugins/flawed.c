/*
 * The `page` example with the flaw that its option `fault` names, for tests of `kv backend verify` and `compare`:
 *
 *     no sync       never syncs
 *     untraceable   makes a system call that the durability check cannot follow
 *     crash         kills its process at the first read
 *     drops large   acknowledges values of 1 MiB without storing them
 *     hangs         never finishes opening in a node, and writes its process ID to the file TEST_PID_FILE
 *     never opens   never finishes opening, and shortens the process's alarm, if it has one, to a second
 *
 * With -DVOLATILE, it declares that it is not durable.
 */
#include <signal.h>
#include <string.h>
#include <unistd.h>

/* A process opens stores with only one set of options. */
static char fault[32];

static int is(const char *name) { return strcmp(fault, name) == 0; }

#define fsync(file) (is("no sync") ? 0 : fsync(file))
#define fdatasync(file) (is("no sync") ? 0 : fdatasync(file))
#define kv_backend_plugin page_plugin
#include "../../../Sources/Backends/PluginExamples/page/kv_page.c"
#undef kv_backend_plugin

static void hang(void) {
    FILE *file = fopen(getenv("TEST_PID_FILE"), "w");
    if (file == NULL || fprintf(file, "%d", (int)getpid()) < 0 || fclose(file) != 0) abort();
    for (;;) pause();
}

static int32_t flawed_open(const kv_open *request, kv_store **result, kv_error *error) {
    if (request->option_count > 0) snprintf(fault, sizeof fault, "%s", request->options[0].value);
    if (is("hangs") && strstr(request->path, "/kv-conformance-") == NULL) hang();
    if (is("never opens")) {
        if (alarm(0) > 0) alarm(1);
        for (;;) pause();
    }
    kv_open plain = *request;
    plain.option_count = 0;
    int32_t code = open_store(&plain, result, error);
    if (code == KV_OK && is("untraceable")) {
        int folder = (*result)->folder;
        if (symlinkat("page.log", folder, "link") != 0 || unlinkat(folder, "link", 0) != 0) abort();
    }
    return code;
}

static int32_t flawed_read(
    kv_store *store, uint32_t space, uint32_t partition, kv_span key, size_t max_bytes, kv_sink sink, void *context,
    kv_error *error
) {
    if (is("crash")) raise(SIGKILL);
    return read_value(store, space, partition, key, max_bytes, sink, context, error);
}

static int32_t flawed_apply(kv_store *store, const kv_operation *operations, size_t count, kv_error *error) {
    kv_operation *kept = calloc(count + 1, sizeof *kept);
    if (kept == NULL) abort();
    size_t kept_count = 0;
    for (size_t i = 0; i < count; i++) {
        if (!is("drops large") || operations[i].value.count < 1 << 20) kept[kept_count++] = operations[i];
    }
    int32_t code = apply(store, kept, kept_count, error);
    free(kept);
    return code;
}

static kv_backend_table flawed;

__attribute__((constructor)) static void fill_table(void) {
    flawed = table;
    flawed.open = flawed_open;
    flawed.read = flawed_read;
    flawed.apply = flawed_apply;
#ifdef VOLATILE
    flawed.capabilities &= ~KV_DURABLE;
#endif
}

KV_EXPORT const kv_backend_table *kv_backend_plugin(uint32_t host_abi) {
    return page_plugin(host_abi) != NULL ? &flawed : NULL;
}
