// etcd's KV service over gRPC, on libnghttp2. Ranges leave `serializable` unset, so they are linearizable.
#include <arpa/inet.h>
#include <nghttp2/nghttp2.h>
#include <string.h>

#include "generator.h"
#include "protobuf.h"

// Field numbers from etcd's rpc.proto and kv.proto.
enum { REQUEST_KEY = 1, PUT_VALUE = 2 };
enum { RESPONSE_HEADER = 1, HEADER_REVISION = 3, RANGE_KVS = 2, RECORD_KEY = 1, RECORD_VALUE = 5 };

static size_t write_message(char *target, const Client *client) {
    if (client->operation == TXN) fail("gRPC supports only get and put");
    size_t used = write_field(target, REQUEST_KEY, client->key, strlen(client->key));
    if (client->operation == PUT) used += write_field(target + used, PUT_VALUE, client->value, client->value_length);
    return used;
}

static bool is_valid(const Client *client) {
    if (client->response_length < PREFIX || client->response[0]) return false;
    Bytes message = {client->response + PREFIX, client->response_length - PREFIX};
    if (!find_field(find_field(message, RESPONSE_HEADER), HEADER_REVISION).start) return false;
    if (client->operation == PUT) return true;
    Bytes record = find_field(message, RANGE_KVS), key = find_field(record, RECORD_KEY);
    return key.start && key.length == strlen(client->key) && !memcmp(key.start, client->key, key.length) &&
           find_field(record, RECORD_VALUE).length == client->value_length;
}

static ssize_t checked(ssize_t result) {
    if (result < 0) fail("HTTP/2 failed: %s", nghttp2_strerror(result));
    return result;
}

static Client *client_of(nghttp2_session *session, int32_t stream) {
    Client *client = nghttp2_session_get_stream_user_data(session, stream);
    if (!client) fail("received a frame for unknown stream %d", stream);
    return client;
}

// libnghttp2 terminates names and values with NUL.
static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name, size_t name_length,
                     const uint8_t *value, size_t value_length, uint8_t flags, void *context) {
    if (strcmp((const char *)name, "grpc-status")) return 0;
    Client *client = client_of(session, frame->hd.stream_id);
    if (strcmp((const char *)value, "0")) fail("grpc-status %.20s for %s", value, client->key);
    client->status_ok = true;
    return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t stream, const uint8_t *bytes, size_t length,
                   void *context) {
    append_response(client_of(session, stream), bytes, length);
    return 0;
}

static int on_close(nghttp2_session *session, int32_t stream, uint32_t error, void *context) {
    Client *client = client_of(session, stream);
    if (error || !client->status_ok) fail("no grpc-status for %s: %s", client->key, nghttp2_http2_strerror(error));
    if (!is_valid(client)) fail("unexpected response for %s: the result is missing or wrong", client->key);
    complete(client, false);
    return 0;
}

static void open_session(Connection *connection) {
    nghttp2_session_callbacks *callbacks;
    nghttp2_session *session;
    checked(nghttp2_session_callbacks_new(&callbacks));
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    checked(nghttp2_session_client_new(&session, callbacks, NULL));
    nghttp2_session_callbacks_del(callbacks);
    checked(nghttp2_submit_settings(session, NGHTTP2_FLAG_NONE, NULL, 0));
    // Flow control must never delay the server.
    checked(nghttp2_session_set_local_window_size(session, NGHTTP2_FLAG_NONE, 0, 1 << 30));
    connection->session = session;
}

static ssize_t read_request(nghttp2_session *session, int32_t stream, uint8_t *target, size_t length, uint32_t *flags,
                            nghttp2_data_source *source, void *context) {
    Client *client = source->ptr;
    if (length >= client->request_length - client->request_sent) {
        length = client->request_length - client->request_sent;
        *flags |= NGHTTP2_DATA_FLAG_EOF;
    }
    memcpy(target, client->request + client->request_sent, length);
    client->request_sent += length;
    return length;
}

static nghttp2_nv header(const char *name, const char *value) {
    return (nghttp2_nv){(uint8_t *)name, (uint8_t *)value, strlen(name), strlen(value), NGHTTP2_NV_FLAG_NONE};
}

static void request(Connection *connection, Client *client) {
    static const char *const paths[] = {[GET] = "/etcdserverpb.KV/Range", [PUT] = "/etcdserverpb.KV/Put"};
    size_t length = write_message(client->request + PREFIX, client);
    client->request[0] = 0;
    memcpy(client->request + 1, &(uint32_t){htonl(length)}, 4);
    client->request_length = PREFIX + length;
    nghttp2_nv headers[] = {
        header(":method", "POST"), header(":scheme", connection->tls ? "https" : "http"),
        header(":path", paths[client->operation]), header(":authority", "127.0.0.1"),
        header("content-type", "application/grpc"), header("te", "trailers"), header("token", authorization)};
    size_t count = sizeof headers / sizeof *headers - !*authorization;
    nghttp2_data_provider body = {.source.ptr = client, .read_callback = read_request};
    checked(nghttp2_submit_request(connection->session, NULL, headers, count, &body, client));
}

static void receive(Connection *connection, const char *bytes, size_t length) {
    checked(nghttp2_session_mem_recv(connection->session, (const uint8_t *)bytes, length));
}

// Coalesces frames into one write, as gRPC's own clients do.
static void flush(Connection *connection) {
    char pending[65536];
    size_t used = 0, length;
    const uint8_t *frame;
    while ((length = checked(nghttp2_session_mem_send(connection->session, &frame)))) {
        if (length > sizeof pending - used) {
            send_all(connection, pending, used);
            send_all(connection, frame, length);
            used = 0;
        } else {
            memcpy(pending + used, frame, length);
            used += length;
        }
    }
    send_all(connection, pending, used);
}

const Protocol grpc_protocol = {
    .alpn = "\2h2", .open = open_session, .request = request, .receive = receive, .flush = flush};
