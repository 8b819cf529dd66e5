// SET and GET over the Redis protocol. A pipeline, with its WAITAOF if any, is sent in one write.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "generator.h"

static const char WAITAOF[] = "*4\r\n$7\r\nWAITAOF\r\n$1\r\n1\r\n$1\r\n1\r\n$1\r\n0\r\n";
// More than a command needs in addition to its value.
enum { COMMAND_OVERHEAD = 64 };

static bool waits;

static void request(Connection *connection, Client *client) {
    if (client->operation == TXN) fail("RESP supports only get and put");
    if ((client->depth + 1) * COMMAND_OVERHEAD + client->depth * client->value_length >= MAX_MESSAGE)
        fail("a pipeline exceeds %d bytes", MAX_MESSAGE);
    // All keys have the same length, and so have all values.
    static char before_key[COMMAND_OVERHEAD], before_value[COMMAND_OVERHEAD];
    if (!*before_key) {
        const char *name = client->operation == PUT ? "*3\r\n$3\r\nSET" : "*2\r\n$3\r\nGET";
        sprintf(before_key, "%s\r\n$%zu\r\n", name, strlen(client->key));
        sprintf(before_value, "\r\n$%zu\r\n", client->value_length);
    }
    char *end = client->request;
    for (int index = 0; index < client->depth; index++) {
        if (index) draw(client);
        end = stpcpy(stpcpy(end, before_key), client->key);
        if (client->operation == PUT) end = stpcpy(stpcpy(end, before_value), client->value);
        end = stpcpy(end, "\r\n");
    }
    if (waits) end = stpcpy(end, WAITAOF);
    send_all(connection, client->request, end - client->request);
}

// Each reader returns the position after its reply, or NULL if the reply or an earlier one is incomplete.

static const char *read_exactly(const char *reply, const char *expected) {
    if (!reply || !strchr(reply, '\n')) return NULL;
    size_t length = strlen(expected);
    if (strncmp(reply, expected, length)) fail("unexpected reply: %.200s", reply);
    return reply + length;
}

static const char *read_number(const char *reply, char type, long *number) {
    if (!reply || !strchr(reply, '\n')) return NULL;
    char *end;
    *number = strtol(reply + 1, &end, 10);
    if (*reply != type || strncmp(end, "\r\n", 2)) fail("unexpected reply: %.200s", reply);
    return end + 2;
}

static const char *read_value(const char *reply, const Client *client) {
    long length;
    if (!(reply = read_number(reply, '$', &length))) return NULL;
    if (length != (long)client->value_length) fail("unexpected reply: a value of length %ld", length);
    return client->response + client->response_length - reply < length ? NULL : read_exactly(reply + length, "\r\n");
}

static const char *read_acknowledgements(const char *reply, const char *source) {
    long count;
    if ((reply = read_number(reply, ':', &count)) && count < 1) fail("the wait ended without %s", source);
    return reply;
}

static void receive(Connection *connection, const char *bytes, size_t length) {
    Client *client = connection->owner;
    append_response(client, bytes, length);
    const char *reply = client->response;
    for (int index = 0; index < client->depth; index++)
        reply = client->operation == PUT ? read_exactly(reply, "+OK\r\n") : read_value(reply, client);
    if (waits) reply = read_acknowledgements(read_exactly(reply, "*2\r\n"), "a local sync");
    if (waits) reply = read_acknowledgements(reply, "a replica");
    if (!reply) return;
    if (reply != client->response + client->response_length) fail("unexpected extra reply: %.200s", reply);
    complete(client, false);
}

static void use_waitaof(Connection *connection) { waits = true; }

const Protocol resp_protocol = {.request = request, .receive = receive};
const Protocol resp_waitaof_protocol = {.open = use_waitaof, .request = request, .receive = receive};
