// HTTP/1.1 requests and server-sent events.
#include "calls.h"

const char *after(const char *text, const char *mark) {
    const char *found = strstr(text, mark);
    return found ? found + strlen(mark) : NULL;
}

void http_call(Call *call, Handler *handle, const char *method_and_target, const char *headers, const char *json) {
    char text[MAX_REQUEST], content[80] = "";
    if (*json) sprintf(content, "Content-Type: application/json\r\nContent-Length: %zu\r\n", strlen(json));
    int length = snprintf(text, sizeof text, "%s HTTP/1.1\r\nHost: 127.0.0.1:%d\r\n%s%s\r\n%s", method_and_target,
                          call->link->port, headers, content, json);
    if (length >= MAX_REQUEST) fail("a request exceeds %d bytes", MAX_REQUEST);
    begin_call(call, handle);
    append(&call->link->output, text, length);
}

static bool read_head(Call *call, Buffer *input) {
    char *end = strstr(input->start, "\r\n\r\n");
    if (!end) return false;
    *end = 0;
    if (sscanf(input->start, "HTTP/1.1 %d", &call->status) != 1) fail("not an HTTP response: %.200s", input->start);
    const char *size = strcasestr(input->start, "\ncontent-length:");
    call->content_length = size ? atol(after(size, ":")) : -1;
    consume(input, end + 4 - input->start);
    return true;
}

// Returns whether the body is complete.
static bool read_body(Call *call, Buffer *input) {
    if (call->content_length >= 0) {
        append(&call->response, input->start, input->length);
        consume(input, input->length);
        return call->response.length >= (size_t)call->content_length;
    }
    for (const char *content; (content = after(input->start, "\r\n"));) {
        size_t size = strtoul(input->start, NULL, 16), total = content - input->start + size + 2;
        if (total > input->length) break;
        append(&call->response, content, size);
        consume(input, total);
        if (!size) return true;
    }
    return false;
}

void http_receive(Link *link, const char *bytes, size_t length) {
    Call *call = link->call;
    Buffer *body = &call->response;
    append(&link->input, bytes, length);
    if (!call->status && !read_head(call, &link->input)) return;
    bool is_complete = read_body(call, &link->input), is_ok = call->status / 100 == 2;
    for (char *end; is_ok && call->is_stream && body->length && (end = strstr(body->start, "\n\n"));) {
        *end = 0;
        call->handle(call, (Bytes){body->start, end - body->start});
        if (!link->socket) return;
        consume(body, end + 2 - body->start);
    }
    if (!is_complete) return;
    if (is_ok && !call->is_stream) call->handle(call, (Bytes){body->start, body->length});
    else fail_call(call, is_ok ? "the stream has ended" : body->start);
}
