// Gets and puts, combined as the client libraries combine them. Operations queue for their node while its connections
// are busy, and then leave together in one streamed /batch. A single operation is sent as a plain request.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "http.h"

enum { MAX_BATCH = MAX_CLIENTS * (MAX_VALUE + 256) };

typedef struct {
    int count;
    Client *clients[MAX_CLIENTS];
} Group;

typedef struct {
    size_t length;
    char text[MAX_BATCH];  // NUL-terminated.
} Buffer;

// The state of one connection.
typedef struct {
    Group sent;  // Empty while the connection is free. A client becomes NULL when its result arrives.
    int results;
    bool has_head, is_chunked;
    size_t content_length;
    Buffer input, body;  // The bytes not yet consumed, before and after removing the HTTP framing.
} Exchange;

static Group queues[MAX_SERVERS];
static const char *target = "/batch?stream=true&timeout=10000";

static void append(Buffer *buffer, const char *bytes, size_t length) {
    if (length >= MAX_BATCH - buffer->length) fail("a batch response exceeds %d bytes", MAX_BATCH);
    memcpy(buffer->text + buffer->length, bytes, length);
    buffer->text[buffer->length += length] = 0;
}

static void consume(Buffer *buffer, size_t length) {
    buffer->length -= length;
    memmove(buffer->text, buffer->text + length, buffer->length + 1);
}

static void open_exchange(Connection *connection) {
    if (!(connection->session = calloc(1, sizeof(Exchange)))) fail("out of memory");
}

static void enqueue(Connection *connection, Client *client) {
    if (client->operation == TXN) fail("batches support only get and put");
    Group *queue = &queues[connection->server];
    queue->clients[queue->count++] = client;
}

static void send_batch(Connection *connection, const Group *group) {
    static char body[MAX_BATCH], text[MAX_BATCH + 512];
    char *end = stpcpy(body, "{\"operations\":[");
    for (int index = 0; index < group->count; index++) {
        const Client *client = group->clients[index];
        if (client->operation == PUT) end += sprintf(end, JSON_PUT ",", client->key, client->value);
        else end += sprintf(end, "{\"op\":\"get\",\"key\":\"%s\"},", client->key);
    }
    end = stpcpy(end - 1, "]}");
    int length = sprintf(text, "POST %s" HOST BODY, target, connection->port, authorization_line,
                         (int)(end - body), body);
    send_all(connection, text, length);
}

static void flush(Connection *connection) {
    Exchange *exchange = connection->session;
    Group *queue = &queues[connection->server];
    if (exchange->sent.count || !queue->count) return;
    exchange->sent = *queue;
    exchange->results = 0;
    exchange->has_head = false;
    queue->count = 0;
    connection->owner = exchange->sent.clients[0];
    if (exchange->sent.count == 1) http_protocol.request(connection, connection->owner);
    else send_batch(connection, &exchange->sent);
}

static void read_result(Exchange *exchange, const char *result) {
    static const char field[] = "\"index\":";
    const char *found = strstr(result, field);
    long index = found ? atol(found + strlen(field)) : -1;
    Client *client = index >= 0 && index < exchange->sent.count ? exchange->sent.clients[index] : NULL;
    if (!client) fail("a batch result has a missing, repeated or invalid index: %.800s", result);
    if (!strstr(result, "\"status\":200") || !is_result_for(client, result))
        fail("unexpected result for %s: %.800s", client->key, result);
    exchange->sent.clients[index] = NULL;
    exchange->results++;
    complete(client, false);
}

// A successful result has no nested object, and the generator's keys and values have no braces.
static void read_line(Exchange *exchange, char *line) {
    static const char start[] = "{\"results\":[";
    if (strncmp(line, start, strlen(start))) fail("unexpected line in a batch response: %.800s", line);
    char *next = line + strlen(start), *end;
    while (*next == '{' && (end = strchr(next, '}'))) {
        *end = 0;
        read_result(exchange, next);
        next = end + 1 + (end[1] == ',');
    }
    if (strcmp(next, "]}")) fail("unexpected end of a line in a batch response: %.800s", next);
}

static void read_lines(Exchange *exchange, bool has_ended) {
    Buffer *body = &exchange->body;
    if (has_ended && body->length && body->text[body->length - 1] != '\n') append(body, "\n", 1);
    char *line = body->text;
    for (char *end; (end = strchr(line, '\n')); line = end + 1) {
        *end = 0;
        read_line(exchange, line);
    }
    consume(body, line - body->text);
}

static bool read_head(Exchange *exchange) {
    const char *head = exchange->input.text, *end = strstr(head, "\r\n\r\n");
    if (!end) return false;
    const char *size = http_header(head, "content-length");
    exchange->is_chunked = http_header(head, "transfer-encoding");
    if (strncmp(head, "HTTP/1.1 200", 12) || !(size || exchange->is_chunked))
        fail("unexpected response to a batch: %.800s", head);
    exchange->content_length = size ? atol(size) : 0;
    consume(&exchange->input, end + 4 - head);
    return exchange->has_head = true;
}

// Both move the available content to `body`, and return whether the response has ended.

static bool read_content(Exchange *exchange) {
    if (exchange->input.length < exchange->content_length) return false;
    append(&exchange->body, exchange->input.text, exchange->content_length);
    consume(&exchange->input, exchange->content_length);
    return true;
}

static bool read_chunks(Exchange *exchange) {
    Buffer *input = &exchange->input;
    for (char *line_end; (line_end = strstr(input->text, "\r\n"));) {
        char *digits_end;
        size_t size = strtoul(input->text, &digits_end, 16), start = line_end + 2 - input->text;
        if (digits_end == input->text || size > MAX_BATCH) fail("malformed chunk: %.200s", input->text);
        if (input->length < start + size + 2) break;
        append(&exchange->body, input->text + start, size);
        consume(input, start + size + 2);
        if (!size) return true;
    }
    return false;
}

static void receive(Connection *connection, const char *bytes, size_t length) {
    Exchange *exchange = connection->session;
    if (!exchange->sent.count) fail("port %d sent a response without a request", connection->port);
    if (exchange->sent.count == 1) {
        http_protocol.receive(connection, bytes, length);
        if (connection->owner->status_ok) exchange->sent.count = 0;
        return;
    }
    append(&exchange->input, bytes, length);
    if (!exchange->has_head && !read_head(exchange)) return;
    bool has_ended = exchange->is_chunked ? read_chunks(exchange) : read_content(exchange);
    read_lines(exchange, has_ended);
    if (!has_ended) return;
    if (exchange->results < exchange->sent.count)
        fail("a batch of %d operations has only %d results", exchange->sent.count, exchange->results);
    if (exchange->input.length) fail("unexpected bytes after a batch response: %.200s", exchange->input.text);
    exchange->sent.count = 0;
}

const Protocol batch_protocol = {.open = open_exchange, .request = enqueue, .receive = receive, .flush = flush};
