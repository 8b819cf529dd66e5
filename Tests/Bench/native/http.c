// kvstore's HTTP API with JSON bodies. Reads use the default consistency, which is linearizable.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "http.h"

static const char *extra_line = "";

static void request(Connection *connection, Client *client) {
    char body[MAX_MESSAGE - 512], *text = client->request;
    int length, port = connection->port;
    const char *key = client->key, *value = client->value;
    if (client->operation == GET) {
        length = snprintf(text, MAX_MESSAGE, "GET /kv/%s" HOST "%s\r\n", key, port, authorization_line, extra_line);
    } else if (client->operation == PUT) {
        length = snprintf(body, sizeof body, "{\"value\":\"%s\"}", value);
        length = snprintf(text, MAX_MESSAGE, "PUT /kv/%s" HOST "%s" BODY, key, port, authorization_line, extra_line,
                          length, body);
    } else {
        length = snprintf(body, sizeof body, "{\"then\":[" JSON_PUT "," JSON_PUT "]}", key, value, client->second_key, value);
        length = snprintf(text, MAX_MESSAGE, "POST /txn" HOST BODY, port, authorization_line, length, body);
    }
    send_all(connection, text, length);
}

const char *http_header(const char *response, const char *name) {
    size_t length = strlen(name);
    for (const char *line = strstr(response, "\r\n") + 2; *line != '\r'; line = strstr(line, "\r\n") + 2)
        if (!strncasecmp(line, name, length) && line[length] == ':') return line + length + 1;
    return NULL;
}

bool is_result_for(const Client *client, const char *json) {
    if (!strstr(json, client->key)) return false;
    if (client->operation == PUT) return strstr(json, "\"acks\":");
    static const char field[] = "\"value\":\"";
    const char *value = strstr(json, field);
    return value && strcspn(value + strlen(field), "\"") == client->value_length;
}

static bool is_valid(const Client *client, const char *body) {
    if (strncmp(client->response, "HTTP/1.1 200", 12) && strncmp(client->response, "HTTP/1.1 201", 12)) return false;
    return client->operation == TXN ? strstr(body, "\"committed\":true") != NULL : is_result_for(client, body);
}

static void receive(Connection *connection, const char *bytes, size_t length) {
    Client *client = connection->owner;
    append_response(client, bytes, length);
    const char *response = client->response, *end = strstr(response, "\r\n\r\n");
    if (!end) return;
    const char *body = end + 4, *size = http_header(response, "content-length");
    if (size && response + client->response_length - body < atol(size)) return;
    if (!size || !is_valid(client, body)) fail("unexpected response for %s: %.800s", client->key, response);
    const char *leader = http_header(response, "kv-leader"), *server = http_header(response, "kv-served-by");
    client->status_ok = true;
    complete(client, !leader || !server || strncmp(leader, server, strcspn(leader, "\r") + 1));
}

// The fast path's parser declines this header, and leaves the rest of the connection to the general path, as if there
// were no fast path. The header has no other effect.
static void avoid_fast_path(Connection *connection) { extra_line = "Proxy-Connection: keep-alive\r\n"; }

const Protocol general_http_protocol = {.open = avoid_fast_path, .request = request, .receive = receive};
const Protocol http_protocol = {.request = request, .receive = receive};
