// The connections and their event loop.
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "calls.h"

static int poller;
static Link *dirty;

void append(Buffer *buffer, const void *bytes, size_t length) {
    size_t total = buffer->length + length;
    if (total > MAX_BUFFER) fail("a message exceeds %d bytes", MAX_BUFFER);
    if (total >= buffer->capacity && !(buffer->start = realloc(buffer->start, buffer->capacity = 2 * total + 1)))
        fail("out of memory");
    memcpy(buffer->start + buffer->length, bytes, length);
    buffer->start[buffer->length = total] = 0;
}

void consume(Buffer *buffer, size_t length) {
    if (length) memmove(buffer->start, buffer->start + length, (buffer->length -= length) + 1);
}

static void subscribe(Link *link, int operation, bool is_blocked) {
    struct epoll_event event = {.events = EPOLLIN | (is_blocked ? EPOLLOUT : 0), .data.ptr = link};
    if (!poller) poller = epoll_create1(0);
    if (epoll_ctl(poller, operation, link->socket, &event)) fail("cannot poll a socket: %m");
    link->is_blocked = is_blocked;
}

static void open_link(Link *link) {
    struct sockaddr_in address = {AF_INET, htons(link->port), {htonl(INADDR_LOOPBACK)}};
    link->socket = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    if (link->socket < 0) fail("cannot open a socket: %m; raise `ulimit -n`, or use fewer watchers");
    if (setsockopt(link->socket, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) ||
        (connect(link->socket, (struct sockaddr *)&address, sizeof address) && errno != EINPROGRESS))
        fail("cannot connect to port %d: %m", link->port);
    subscribe(link, EPOLL_CTL_ADD, false);
}

void close_link(Link *link) {
    if (link->socket) close(link->socket);
    if (link->session) grpc_close(link);
    link->socket = link->input.length = link->output.length = 0;
}

static void mark_dirty(Link *link) {
    if (link->is_dirty) return;
    link->is_dirty = true;
    link->next_dirty = dirty;
    dirty = link;
}

void begin_call(Call *call, Handler *handle) {
    if (!call->link->socket) open_link(call->link);
    call->link->call = call;
    call->handle = handle;
    call->status = call->response.length = 0;
    mark_dirty(call->link);
}

void fail_call(Call *call, const char *reason) {
    if (!call->failed) fail("port %d: %.600s", call->link->port, reason);
    call->request.length = 0;
    call->failed(call, reason);
}

static void break_link(Link *link, const char *reason) {
    if (!link->call->is_stream) fail("port %d: %s", link->port, reason);
    close_link(link);
    fail_call(link->call, reason);
}

static void flush(Link *link) {
    if (link->session) grpc_flush(link);
    if (!link->output.length) return;
    ssize_t sent = send(link->socket, link->output.start, link->output.length, MSG_NOSIGNAL);
    if (sent < 0 && errno != EAGAIN) return break_link(link, strerror(errno));
    if (sent > 0) consume(&link->output, sent);
    if (link->is_blocked != (link->output.length > 0)) subscribe(link, EPOLL_CTL_MOD, !link->is_blocked);
}

static void receive(Link *link) {
    static char bytes[1 << 18];
    if (!link->socket) return;
    ssize_t length = read(link->socket, bytes, sizeof bytes);
    if (length > 0) (link->session ? grpc_receive : http_receive)(link, bytes, length);
    else if (!length || errno != EAGAIN) break_link(link, length ? strerror(errno) : "the connection was closed");
    mark_dirty(link);
}

void poll_links(void) {
    while (dirty) {
        Link *link = dirty;
        dirty = link->next_dirty;
        link->is_dirty = false;
        flush(link);
    }
    struct epoll_event events[256];
    int count = epoll_wait(poller, events, sizeof events / sizeof *events, 10);
    if (count < 0 && errno != EINTR) fail("cannot poll: %m");
    for (int index = 0; index < count; index++) receive(events[index].data.ptr);
}
