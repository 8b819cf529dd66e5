// The interface between the load generator's event loop and its protocols.
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "support.h"

enum { MAX_CLIENTS = 256, MAX_SERVERS = 12, MAX_VALUE = 16384, MAX_MESSAGE = 2 * MAX_VALUE + 1024 };
typedef enum { GET, PUT, TXN } Operation;
typedef struct Client Client;

typedef struct {
    int socket, port;
    int server;     // The index of its port.
    Client *owner;  // The client that opened it, which is its only user unless it is shared.
    void *session;  // Protocol state.
    void *tls;      // NULL without TLS.
} Connection;

// A client has at most one request, or one pipeline of `depth` requests, in flight.
struct Client {
    Connection *connections[MAX_SERVERS];
    Operation operation;
    int depth;
    char key[32], second_key[40];  // A transaction puts both.
    const char *value;
    size_t value_length;
    double started;
    bool status_ok;
    size_t request_length, request_sent, response_length;
    char request[MAX_MESSAGE], response[MAX_MESSAGE];
};

typedef void Receive(Connection *, const char *bytes, size_t length);

typedef struct {
    const char *alpn;            // Optional. In TLS's wire format, which starts with a length.
    void (*open)(Connection *);  // Optional.
    void (*request)(Connection *, Client *);
    Receive *receive;
    void (*flush)(Connection *);  // Optional. Called before the event loop waits.
} Protocol;

extern const Protocol http_protocol, general_http_protocol, batch_protocol;
extern const Protocol resp_protocol, resp_waitaof_protocol;
// Weak, so that a build without grpc.c does not need libnghttp2.
extern const Protocol grpc_protocol __attribute__((weak));

typedef struct {
    void (*open)(Connection *, const char *authority, const char *alpn);
    void (*send)(Connection *, const void *bytes, size_t length);
    void (*receive)(Connection *, const char *bytes, size_t length, Receive *plaintext);
} Tls;

// Weak, so that a build without tls.c does not need OpenSSL.
extern const Tls tls __attribute__((weak));
// The token as a header's value and as a whole HTTP/1.1 header line. Both are empty without a token.
extern const char *authorization;
extern char authorization_line[];

// Gives the client a new random key and value, for the next command of a pipeline.
void draw(Client *);
void send_all(Connection *, const void *bytes, size_t length);
// Keeps the response NUL-terminated. Fails if it exceeds MAX_MESSAGE.
void append_response(Client *, const void *bytes, size_t length);
// Records a verified response. `forwarded` means that the response names another server as the leader.
void complete(Client *, bool forwarded);
