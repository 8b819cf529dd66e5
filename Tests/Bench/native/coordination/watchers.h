// The interface between the watch loads and the two systems' watch protocols.
#pragma once
#include "loads.h"

typedef struct {
    Link link;
    Call call;          // With multiplexing, the first watcher's call carries all watches.
    char key[56];       // Or the prefix.
    Buffer last_id;     // kvstore's position, as a header line.
    uint64_t revision;  // etcd's position.
    long wave;          // The latest one that it has seen.
    double retry_at;
    bool has_started, is_following, must_list;
} Watcher;

extern Watcher watchers[MAX_WATCHERS];
extern bool has_distinct_keys;

// watch_protocols.c. A value is its wave's number, padded with zeros.
void open_watch(Watcher *);
void put_wave(Call *, Handler *, const char *key, long wave, bool has_short_timeout);

// watchers.c
void note_following(Watcher *, bool is_following);
void note_reset(Watcher *);
void note_put(Watcher *, Bytes key, Bytes value);
