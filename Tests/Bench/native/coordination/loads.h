// What the coordination loads share.
#pragma once
#include "calls.h"

enum { MAX_CLIENTS = 1000, MAX_WATCHERS = 100000, MAX_PORTS = 3, PATIENCE_SECONDS = 60 };
// Field numbers from etcd's rpc.proto and kv.proto.
enum { REQUEST_KEY = 1, RANGE_END = 2, RECORD_KEY = 1, RECORD_REVISION = 3, RECORD_VALUE = 5 };

#define VALUE_FIELD "\"value\":\""

extern struct Plan {
    bool is_etcd, is_multiplexed;
    const char *key;  // A prefix, or a lock's name.
    long count;       // Of watchers, listed keys or waiters.
    double seconds;
    int ports[MAX_PORTS], port_count;
} plan;

// The link for a client's requests. Clients are spread over the ports.
Link *link_of(int client);
// Writes the key and the range end with which etcd selects a prefix.
size_t write_prefix(char *target, const char *prefix);
// Polls for a warm-up and then for the plan's seconds, and prints the counter's rate. The warm-up includes one
// completion for each client.
void measure_rate(const long *completed, long clients);

void run_watchers(bool is_distinct);
void run_listings(void);
void run_locks(void);
