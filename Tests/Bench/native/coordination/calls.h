// Requests and streams over non-blocking connections to 127.0.0.1. Unlike the clients of generator.h, they have no
// fixed buffers and can reconnect, so that one thread can hold 10,000 of them.
#pragma once
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "../protobuf.h"
#include "../support.h"

enum { MAX_BUFFER = 16 << 20, MAX_REQUEST = 8192, VALUE_BYTES = 100 };

// NUL-terminated after the first `append`, which fails above MAX_BUFFER.
typedef struct {
    char *start;
    size_t length, capacity;
} Buffer;

void append(Buffer *, const void *bytes, size_t length);
void consume(Buffer *, size_t length);

typedef struct Call Call;
typedef struct Link Link;
typedef void Handler(Call *, Bytes);

// Connects at its first call.
struct Link {
    int port, socket;
    Call *call;  // The latest one. Only gRPC calls can share a link.
    void *session;
    Buffer input, output;
    bool is_blocked, is_dirty;
    Link *next_dirty;
};

struct Call {
    Link *link;
    void *owner;
    // Gets each message or server-sent event of a stream, or else the whole response. HTTP text is NUL-terminated.
    Handler *handle;
    // Gets errors and the end of a stream. If it is NULL, they fail the run.
    void (*failed)(Call *, const char *reason);
    bool is_stream;
    int status;
    long content_length;  // Negative if the response is chunked.
    Buffer request, response;
};

// links.c
void begin_call(Call *, Handler *);
void fail_call(Call *, const char *reason);
// A gRPC link must not be closed from a handler.
void close_link(Link *);
// Sends pending requests, waits up to 10 ms for responses, and handles them.
void poll_links(void);

// http_calls.c. `headers` are complete lines, and `json` may be empty.
void http_call(Call *, Handler *, const char *method_and_target, const char *headers, const char *json);
void http_receive(Link *, const char *bytes, size_t length);
// The text after the first occurrence of `mark`, or NULL.
const char *after(const char *text, const char *mark);

// grpc_calls.c. A call sends the messages that were added before it. `timeout` is a grpc-timeout, or NULL.
// Weak, so that a build without it does not need libnghttp2.
void grpc_add(Call *, const char *message, size_t length) __attribute__((weak));
void grpc_call(Call *, Handler *, const char *path, const char *timeout) __attribute__((weak));
void grpc_receive(Link *, const char *bytes, size_t length) __attribute__((weak));
void grpc_flush(Link *) __attribute__((weak));
void grpc_close(Link *) __attribute__((weak));
