// Unary and streaming gRPC calls, on libnghttp2.
#include <arpa/inet.h>
#include <nghttp2/nghttp2.h>

#include "calls.h"

#define HEADER(name, value) {(uint8_t *)(name), (uint8_t *)(value), strlen(name), strlen(value)}

// Flow control must never delay the server.
enum { WINDOW = 1 << 30 };

static ssize_t checked(ssize_t result) {
    if (result < 0) fail("HTTP/2 failed: %s", nghttp2_strerror(result));
    return result;
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name, size_t name_length,
                     const uint8_t *value, size_t value_length, uint8_t flags, void *context) {
    Call *call = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
    if (!strcmp((const char *)name, "grpc-status")) call->status = atoi((const char *)value);
    return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t stream, const uint8_t *bytes, size_t length,
                   void *context) {
    Call *call = nghttp2_session_get_stream_user_data(session, stream);
    Buffer *body = &call->response;
    append(body, bytes, length);
    while (call->is_stream && body->length >= PREFIX) {
        uint32_t size;
        memcpy(&size, body->start + 1, sizeof size);
        if ((size = ntohl(size)) > body->length - PREFIX) break;
        call->handle(call, (Bytes){body->start + PREFIX, size});
        consume(body, PREFIX + size);
    }
    return 0;
}

static int on_close(nghttp2_session *session, int32_t stream, uint32_t error, void *context) {
    Call *call = nghttp2_session_get_stream_user_data(session, stream);
    if (error || call->status || call->is_stream || call->response.length < PREFIX) {
        char reason[100];
        snprintf(reason, sizeof reason, "grpc-status %d, %s", call->status, nghttp2_http2_strerror(error));
        fail_call(call, reason);
    } else {
        call->handle(call, (Bytes){call->response.start + PREFIX, call->response.length - PREFIX});
    }
    return 0;
}

static nghttp2_session *new_session(void) {
    nghttp2_session_callbacks *callbacks;
    nghttp2_session *session;
    checked(nghttp2_session_callbacks_new(&callbacks));
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    checked(nghttp2_session_client_new(&session, callbacks, NULL));
    nghttp2_session_callbacks_del(callbacks);
    nghttp2_settings_entry window = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, WINDOW};
    checked(nghttp2_submit_settings(session, NGHTTP2_FLAG_NONE, &window, 1));
    checked(nghttp2_session_set_local_window_size(session, NGHTTP2_FLAG_NONE, 0, WINDOW));
    return session;
}

static ssize_t read_request(nghttp2_session *session, int32_t stream, uint8_t *target, size_t length, uint32_t *flags,
                            nghttp2_data_source *source, void *context) {
    Call *call = source->ptr;
    if (length >= call->request.length) {
        length = call->request.length;
        // etcd's own client keeps its side of a watch stream open.
        *flags |= NGHTTP2_DATA_FLAG_EOF | (call->is_stream ? NGHTTP2_DATA_FLAG_NO_END_STREAM : 0);
    }
    memcpy(target, call->request.start, length);
    consume(&call->request, length);
    return length;
}

void grpc_add(Call *call, const char *message, size_t length) {
    append(&call->request, "", 1);
    append(&call->request, &(uint32_t){htonl(length)}, 4);
    append(&call->request, message, length);
}

void grpc_call(Call *call, Handler *handle, const char *path, const char *timeout) {
    begin_call(call, handle);
    call->status = -1;
    if (!call->link->session) call->link->session = new_session();
    nghttp2_nv headers[] = {
        HEADER(":method", "POST"), HEADER(":scheme", "http"), HEADER(":path", path), HEADER(":authority", "127.0.0.1"),
        HEADER("content-type", "application/grpc"), HEADER("te", "trailers"), HEADER("grpc-timeout", timeout ?: "")};
    size_t count = sizeof headers / sizeof *headers - !timeout;
    nghttp2_data_provider body = {.source.ptr = call, .read_callback = read_request};
    checked(nghttp2_submit_request(call->link->session, NULL, headers, count, &body, call));
}

void grpc_receive(Link *link, const char *bytes, size_t length) {
    checked(nghttp2_session_mem_recv(link->session, (const uint8_t *)bytes, length));
}

void grpc_flush(Link *link) {
    const uint8_t *frame;
    for (size_t length; (length = checked(nghttp2_session_mem_send(link->session, &frame)));)
        append(&link->output, frame, length);
}

void grpc_close(Link *link) {
    nghttp2_session_del(link->session);
    link->session = NULL;
}
