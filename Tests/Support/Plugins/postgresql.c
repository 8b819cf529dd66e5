/* A backend over one PostgreSQL table, for the tests of stores outside their data directory. It is not tuned. */
#define _GNU_SOURCE
#include "kv_backend.h"
#include <libpq-fe.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { IDLE_CONNECTIONS = 8, SCAN_PAGE = 256, STATEMENT_BYTES = 1 << 20 };

struct kv_store {
    char *address, *table;
    pthread_mutex_t lock;
    PGconn *idle[IDLE_CONNECTIONS];
    int idle_count;
};

/* SQL that is being written. */
typedef struct { FILE *file; char *text; size_t length; } sql;

static FILE *begin(sql *query) { return query->file = open_memstream(&query->text, &query->length); }

static void add_bytes(FILE *file, kv_span span) {
    fputs("'\\x", file);
    for (const unsigned char *byte = span.bytes; span.count--; byte++) {
        putc_unlocked("0123456789abcdef"[*byte >> 4], file);
        putc_unlocked("0123456789abcdef"[*byte & 15], file);
    }
    fputc('\'', file);
}

static long long place(uint32_t partition, uint32_t space) { return (long long)partition * 2 + space; }

static kv_span cell(PGresult *result, int row, int column) {
    return (kv_span){PQgetvalue(result, row, column), (size_t)PQgetlength(result, row, column)};
}

static PGconn *borrow(kv_store *store) {
    pthread_mutex_lock(&store->lock);
    PGconn *connection = store->idle_count ? store->idle[--store->idle_count] : NULL;
    pthread_mutex_unlock(&store->lock);
    if (!connection) return PQconnectdb(store->address);
    /* Two reads notice a server that has said goodbye and closed the connection. */
    if (!PQconsumeInput(connection) || !PQconsumeInput(connection)) PQreset(connection);
    return connection;
}

static void give_back(kv_store *store, PGconn *connection) {
    pthread_mutex_lock(&store->lock);
    bool is_kept = PQtransactionStatus(connection) == PQTRANS_IDLE && store->idle_count < IDLE_CONNECTIONS;
    if (is_kept) store->idle[store->idle_count++] = connection;
    pthread_mutex_unlock(&store->lock);
    if (!is_kept) PQfinish(connection);
}

/* Sends the query and frees it. With `rows`, it is one statement, whose binary result the caller clears. */
static int32_t send_query(kv_store *store, PGconn *connection, sql *query, PGresult **rows, kv_error *error) {
    fclose(query->file);
    PGresult *result =
        rows ? PQexecParams(connection, query->text, 0, NULL, NULL, NULL, NULL, 1) : PQexec(connection, query->text);
    free(query->text);
    if (PQresultStatus(result) == (rows ? PGRES_TUPLES_OK : PGRES_COMMAND_OK)) {
        if (rows) *rows = result; else PQclear(result);
        return KV_OK;
    }
    /* The address has the password, which the host must hide. */
    snprintf(error->message, sizeof error->message, "%s: %s", store->address, PQerrorMessage(connection));
    const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
    bool is_lost = PQstatus(connection) == CONNECTION_BAD || !state || !strncmp(state, "57", 2);
    PQclear(result);
    return is_lost ? KV_UNAVAILABLE : KV_IO;
}

static int32_t run(kv_store *store, sql *query, PGresult **rows, kv_error *error) {
    PGconn *connection = borrow(store);
    int32_t code = send_query(store, connection, query, rows, error);
    give_back(store, connection);
    return code;
}

static int32_t table_close(kv_store *store, kv_error *error) {
    (void)error;
    while (store->idle_count) PQfinish(store->idle[--store->idle_count]);
    free(store->address);
    free(store->table);
    free(store);
    return KV_OK;
}

static int32_t table_open(const kv_open *request, kv_store **opened, kv_error *error) {
    const char *address = "", *table = "";
    for (const kv_option *option = request->options; option < request->options + request->option_count; option++) {
        if (!strcmp(option->name, "address")) address = option->value;
        else if (!strcmp(option->name, "table")) table = option->value;
        else return strcpy(error->message, "the options are address and table"), KV_INVALID;
    }
    if (!*address || !*table || table[strspn(table, "abcdefghijklmnopqrstuvwxyz0123456789_")]) {
        return strcpy(error->message, "set address, and table to a name of a-z0-9_"), KV_INVALID;
    }
    kv_store *store = calloc(1, sizeof *store);
    *store = (kv_store){.address = strdup(address), .table = strdup(table), .lock = PTHREAD_MUTEX_INITIALIZER};
    sql query;
    fprintf(begin(&query),
            "SET LOCAL client_min_messages = warning; SELECT pg_advisory_xact_lock(hashtext('%s'));"
            "CREATE TABLE IF NOT EXISTS %s (place bigint, key bytea, value bytea, PRIMARY KEY (place, key))",
            table, table);
    int32_t code = run(store, &query, NULL, error);
    if (code == KV_OK) *opened = store; else table_close(store, error);
    return code;
}

static int32_t table_read(kv_store *store, uint32_t space, uint32_t partition, kv_span key, size_t max_bytes,
                          kv_sink sink, void *context, kv_error *error) {
    (void)max_bytes;
    sql query;
    PGresult *rows;
    fprintf(begin(&query), "SELECT value FROM %s WHERE place = %lld AND key = ", store->table, place(partition, space));
    add_bytes(query.file, key);
    int32_t code = run(store, &query, &rows, error);
    if (code != KV_OK) return code;
    if (PQntuples(rows)) sink(context, cell(rows, 0, 0));
    PQclear(rows);
    return KV_OK;
}

static int32_t table_scan(kv_store *store, const kv_scan *request, kv_visit visit, void *context, kv_error *error) {
    char last[480];
    kv_span after = request->after, prefix = request->prefix;
    for (int limit = 4;; limit = limit < SCAN_PAGE ? limit * 4 : limit) {
        sql query;
        PGresult *rows;
        fprintf(begin(&query), "SELECT key, value FROM %s WHERE place = %lld AND key > ", store->table,
                place(request->partition, KV_RECORDS));
        add_bytes(query.file, after);
        fputs(" AND key >= ", query.file);
        add_bytes(query.file, prefix);
        fprintf(query.file, " ORDER BY key LIMIT %d", limit);
        int32_t code = run(store, &query, &rows, error);
        if (code != KV_OK) return code;
        int row = 0;
        for (; row < PQntuples(rows); row++) {
            kv_span key = cell(rows, row, 0);
            if (key.count < prefix.count || (prefix.count && memcmp(key.bytes, prefix.bytes, prefix.count))) break;
            if (visit(context, key, cell(rows, row, 1))) break;
            after = (kv_span){memcpy(last, key.bytes, key.count), key.count};
        }
        PQclear(rows);
        if (row < limit) return KV_OK;
    }
}

static void add_operation(FILE *file, const char *table, const kv_operation *operation) {
    long long at = place(operation->partition, operation->kind == KV_WIPE ? 0 : operation->space);
    if (operation->kind == KV_WIPE) {
        fprintf(file, "DELETE FROM %s WHERE place IN (%lld, %lld)", table, at, at + 1);
    } else if (operation->kind == KV_DELETE) {
        fprintf(file, "DELETE FROM %s WHERE place = %lld AND key = ", table, at);
        add_bytes(file, operation->key);
    } else {
        fprintf(file, "INSERT INTO %s VALUES (%lld, ", table, at);
        add_bytes(file, operation->key);
        fputc(',', file);
        add_bytes(file, operation->value);
        fputs(") ON CONFLICT (place, key) DO UPDATE SET value = excluded.value", file);
    }
    fputc(';', file);
}

/* One transaction. Its lock makes it wait for an earlier one whose connection was lost. */
static int32_t attempt(kv_store *store, const kv_operation *operations, size_t count, bool *may_have_committed,
                       kv_error *error) {
    PGconn *connection = borrow(store);
    sql query;
    int32_t code = KV_OK;
    for (size_t next = 0; next < count && code == KV_OK;) {
        begin(&query);
        if (!next) fprintf(query.file, "BEGIN; SELECT pg_advisory_xact_lock(hashtext('%s'));", store->table);
        while (next < count && ftell(query.file) < STATEMENT_BYTES) {
            add_operation(query.file, store->table, &operations[next++]);
        }
        code = send_query(store, connection, &query, NULL, error);
    }
    if (code == KV_OK) {
        *may_have_committed = true;
        fputs("COMMIT", begin(&query));
        code = send_query(store, connection, &query, NULL, error);
    }
    give_back(store, connection);
    return code;
}

/* KV_UNAVAILABLE promises that nothing was applied. So a batch with an interrupted commit is repeated until it has
 * succeeded, which is safe because a second application changes nothing. */
static int32_t table_apply(kv_store *store, const kv_operation *operations, size_t count, kv_error *error) {
    bool may_have_committed = false;
    for (;; usleep(100000)) {
        int32_t code = attempt(store, operations, count, &may_have_committed, error);
        if (code != KV_UNAVAILABLE || !may_have_committed) return code;
    }
}

static int32_t table_statistics(kv_store *store, kv_statistics *statistics, kv_error *error) {
    sql query;
    PGresult *rows;
    fprintf(begin(&query), "SELECT count(*)::text, pg_total_relation_size('%s')::text FROM %s WHERE place %% 2 = 0",
            store->table, store->table);
    int32_t code = run(store, &query, &rows, error);
    if (code != KV_OK) return code;
    statistics->keys = strtoull(PQgetvalue(rows, 0, 0), NULL, 10);
    statistics->bytes_on_disk = strtoull(PQgetvalue(rows, 0, 1), NULL, 10);
    PQclear(rows);
    return KV_OK;
}

static int32_t table_destroy(kv_store *store, kv_error *error) {
    sql query;
    fprintf(begin(&query), "DROP TABLE %s", store->table);
    int32_t code = run(store, &query, NULL, error);
    table_close(store, error);
    return code;
}

const kv_backend_table *kv_backend_plugin(uint32_t host_abi) {
    static const kv_backend_table table = {
        KV_BACKEND_ABI, sizeof table, "postgresql", "a PostgreSQL table, for tests",
        KV_ATOMIC_BATCHES | KV_DURABLE | KV_ORDERED_SCAN, 2 << 20,
        table_open, table_read, table_scan, table_apply, table_statistics, table_close, table_destroy};
    return host_abi == KV_BACKEND_ABI ? &table : NULL;
}

const kv_option_declaration *kv_backend_options(void) {
    static const kv_option_declaration options[] = {
        {"address", KV_OPTION_SECRET, 0, 0, NULL, "", "libpq's connection string"},
        {"table", KV_OPTION_STRING, 0, 0, NULL, "", "the table, which is created if necessary"},
        {0}};
    return options;
}
