// A single-threaded load generator for kvstore (HTTP/1.1 and RESP), etcd (gRPC) and Redis on 127.0.0.1.
// generator.py runs it and documents the arguments. It prints JSON, or exits with status 1 at the first bad response.
#include "generator.h"

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

enum { MAX_KEYS = 1000000, MAX_SAMPLES = 1 << 26, VALUES = 64, TIMEOUT_SECONDS = 20, MAX_TOKEN = 200 };
// A prime above MAX_KEYS, so that multiplying by it permutes the keys.
static const long STRIDE = 2654435761;

static const struct {
    const char *name;
    const Protocol *protocol;
    int shared;  // The connections to each server that all clients share, or 0 if each client has its own.
    bool pipelines;
} MODES[] = {
    {"http", &http_protocol},
    {"http-general", &general_http_protocol},
    {"http-batch", &batch_protocol, .shared = 2},
    {"grpc-multiplexed", &grpc_protocol, .shared = 1},
    {"resp", &resp_protocol, .pipelines = true},
    {"resp-waitaof", &resp_waitaof_protocol, .pipelines = true},
};

static struct {
    const Protocol *protocol;
    Operation operation;
    bool routed, pipelines;
    long shared, clients, depth, keys, value_bytes, rate, first, limit, servers;
    double warm_up, seconds;
    int ports[MAX_SERVERS];
    uint8_t routes[MAX_KEYS];
    const char *authority;
    clockid_t server_clocks[MAX_SERVERS];
    int clock_count;
} plan;

const char *authorization = "";
char authorization_line[MAX_TOKEN + 32];

static Client clients[MAX_CLIENTS];
static Connection connections[MAX_CLIENTS * MAX_SERVERS];
static char values[VALUES][MAX_VALUE + 1];
static int poller, connection_count;
// A FIFO queue of idle clients, so that a low fixed rate still uses all servers.
static Client *idle[MAX_CLIENTS];
static long issued, completed, forwarded_count, sent[MAX_SERVERS];
static float samples[MAX_SAMPLES];
static long sample_count, in_window;
static double began, window_start, window_end, last_response;
static double handshake_cpu, handshake_server_cpu;

static double server_cpu(void) {
    double total = 0;
    for (int index = 0; index < plan.clock_count; index++) total += read_clock(plan.server_clocks[index]);
    return total;
}

void send_all(Connection *connection, const void *bytes, size_t length) {
    if (connection->tls) {
        tls.send(connection, bytes, length);
        return;
    }
    for (size_t done = 0; done < length;) {
        ssize_t count = send(connection->socket, (const char *)bytes + done, length - done, MSG_NOSIGNAL);
        if (count < 0) fail("cannot send to port %d: %m", connection->port);
        done += count;
    }
}

void append_response(Client *client, const void *bytes, size_t length) {
    if (length >= MAX_MESSAGE - client->response_length) fail("a response exceeds %d bytes", MAX_MESSAGE);
    memcpy(client->response + client->response_length, bytes, length);
    client->response_length += length;
    client->response[client->response_length] = 0;
}

void complete(Client *client, bool forwarded) {
    last_response = now();
    in_window += last_response >= window_start && last_response < window_end;
    if (client->started >= window_start) {
        if (sample_count == MAX_SAMPLES) fail("more than %d requests; use a shorter run", MAX_SAMPLES);
        samples[sample_count++] = last_response - client->started;
    }
    forwarded_count += forwarded;
    idle[completed++ % plan.clients] = client;
}

static Connection *connect_to(int server, Client *owner) {
    int port = plan.ports[server];
    Connection *connection = &connections[connection_count++];
    *connection = (Connection){socket(AF_INET, SOCK_STREAM, 0), port, server, owner};
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = connection};
    if (connect(connection->socket, (struct sockaddr *)&address, sizeof address) ||
        setsockopt(connection->socket, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) ||
        epoll_ctl(poller, EPOLL_CTL_ADD, connection->socket, &event))
        fail("cannot connect to port %d: %m", port);
    if (plan.authority) {
        struct timeval timeout = {TIMEOUT_SECONDS};
        setsockopt(connection->socket, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
        tls.open(connection, plan.authority, plan.protocol->alpn);
    }
    if (plan.protocol->open) plan.protocol->open(connection);
    return connection;
}

static void connect_clients(void) {
    poller = epoll_create1(0);
    for (int server = 0; server < plan.servers; server++) {
        if (plan.routed && !memchr(plan.routes, server, plan.keys)) continue;
        Connection *connection = NULL;
        for (int index = 0; index < plan.clients; index++) {
            if (!plan.routed && index % plan.servers != server) continue;
            if (!connection || !plan.shared) connection = connect_to(server, &clients[index]);
            clients[index].connections[server] = connection;
        }
        for (int count = 1; connection && count < plan.shared; count++) connect_to(server, NULL);
    }
    for (int index = 0; index < plan.clients; index++) idle[index] = &clients[index];
}

// Avoids snprintf, because the generator competes with the servers for CPU time.
static void choose(Client *client, long key) {
    strcpy(client->key, "bench/000000000000");
    for (char *digit = client->key + strlen(client->key); key; key /= 10) *--digit = '0' + key % 10;
    client->value = values[random() % VALUES];
}

void draw(Client *client) { choose(client, random() % plan.keys); }

static void issue(double started) {
    long key = (plan.limit ? (plan.first + issued) * STRIDE : random()) % plan.keys;
    Client *client = idle[issued++ % plan.clients];
    choose(client, key);
    if (plan.operation == TXN) snprintf(client->second_key, sizeof client->second_key, "{bench/%012ld}2", key);
    client->operation = plan.operation;
    client->depth = plan.depth;
    client->value_length = plan.value_bytes;
    client->started = started;
    client->status_ok = false;
    client->request_sent = client->response_length = 0;
    int server = plan.routed ? plan.routes[key] : (client - clients) % plan.servers;
    sent[server]++;
    plan.protocol->request(client->connections[server], client);
}

static bool has_more(void) { return now() < window_end && (!plan.limit || issued < plan.limit); }

// Returns the seconds until the next request is due, or 0 if only a response can allow another request.
static double issue_due(void) {
    while (issued - completed < plan.clients && has_more()) {
        double time = now(), due = plan.rate ? began + (double)issued / plan.rate : time;
        if (due > time) return due - time;
        issue(due);
    }
    return 0;
}

static void run(void) {
    last_response = began = now();
    window_start = began + plan.warm_up;
    window_end = window_start + plan.seconds;
    while (has_more() || completed < issued) {
        double pause = issue_due();
        if (plan.protocol->flush)
            for (int index = 0; index < connection_count; index++) plan.protocol->flush(&connections[index]);
        if (pause) {  // epoll_wait's timeout is in whole milliseconds.
            struct timespec timeout = {(long)pause, (pause - (long)pause) * 1e9};
            ppoll(&(struct pollfd){.fd = poller, .events = POLLIN}, 1, &timeout, NULL);
        }
        struct epoll_event events[MAX_CLIENTS];
        int count = epoll_wait(poller, events, MAX_CLIENTS, pause ? 0 : 100);
        for (int index = 0; index < count; index++) {
            char bytes[65536];
            Connection *connection = events[index].data.ptr;
            ssize_t length = read(connection->socket, bytes, sizeof bytes);
            if (length <= 0) fail("port %d closed the connection", connection->port);
            if (connection->tls) tls.receive(connection, bytes, length, plan.protocol->receive);
            else plan.protocol->receive(connection, bytes, length);
        }
        if (now() - last_response > TIMEOUT_SECONDS) fail("no response for %d s", TIMEOUT_SECONDS);
    }
}

static int compare_samples(const void *left, const void *right) {
    float a = *(const float *)left, b = *(const float *)right;
    return a < b ? -1 : a > b;
}

// Scheduled requests that were never sent rank as the slowest.
static void print_percentile(int percent, long never_sent) {
    long rank = (sample_count + never_sent) * percent / 100;
    if (rank < sample_count) printf("\"p%d\":%.1f", percent, samples[rank] * 1e6);
    else printf("\"p%d\":null", percent);
}

static void report(void) {
    if (!in_window) fail("no request completed during the measurement");
    bool ended_early = plan.limit && last_response < window_end;
    double seconds = ended_early ? last_response - window_start : plan.seconds;
    long never_sent = plan.rate ? plan.rate * plan.seconds - sample_count : 0;
    printf("{\"cpu_seconds\":%f,", read_clock(CLOCK_PROCESS_CPUTIME_ID) - handshake_cpu);
    if (plan.authority) printf("\"handshake_server_cpu_seconds\":%f,", handshake_server_cpu);
    printf("\"requests\":%ld,\"per_second\":%f,", completed * plan.depth, in_window * plan.depth / seconds);
    printf("\"never_sent\":%ld,", never_sent);
    printf("\"forwarded\":%ld,\"connections\":%d,\"sent_per_member\":[", forwarded_count, connection_count);
    for (int server = 0; server < plan.servers; server++) printf("%s%ld", server ? "," : "", sent[server]);
    printf("],\"latency_micros\":{");
    qsort(samples, sample_count, sizeof *samples, compare_samples);
    print_percentile(50, never_sent);
    printf(",");
    print_percentile(99, never_sent);
    printf("}}\n");
}

static int choice(const char *text, const char *const names[3]) {
    for (int index = 0; index < 3; index++)
        if (!strcmp(text, names[index])) return index;
    fail("%s is not one of %s, %s and %s", text, names[0], names[1], names[2]);
}

static void read_mode(const char *name) {
    for (size_t index = 0; index < sizeof MODES / sizeof *MODES; index++) {
        if (strcmp(name, MODES[index].name)) continue;
        plan.protocol = MODES[index].protocol;
        plan.shared = MODES[index].shared;
        plan.pipelines = MODES[index].pipelines;
    }
    if (!plan.protocol) fail("this build has no protocol %s", name);
}

static void read_options(int count, char **arguments) {
    for (int option; (option = getopt(count, arguments, "+c:a:p:")) != -1;) {
        if (option == 'c') plan.authority = optarg;
        else if (option == 'a') authorization = optarg;
        else if (option != 'p' || plan.clock_count == MAX_SERVERS) fail("invalid options");
        else if (clock_getcpuclockid(number("PID", optarg, 1, INT32_MAX), &plan.server_clocks[plan.clock_count++]))
            fail("there is no process %s", optarg);
    }
    if (plan.authority && !&tls) fail("this build has no TLS");
    if (strlen(authorization) > MAX_TOKEN) fail("AUTHORIZATION exceeds %d bytes", MAX_TOKEN);
    if (*authorization) sprintf(authorization_line, "Authorization: %s\r\n", authorization);
}

static void read_plan(int count, char **arguments) {
    plan.servers = count - 12;
    if (plan.servers < 1 || plan.servers > MAX_SERVERS)
        fail("usage: [-c CA_FILE] [-a AUTHORIZATION] [-p SERVER_PID]... "
             "PROTOCOL OPERATION CLIENTS DEPTH KEYS VALUE_BYTES WARM_UP_MS MS RATE FIRST LIMIT PORT... < ROUTES");
    read_mode(*++arguments);
    plan.operation = choice(*++arguments, (const char *[]){"get", "put", "txn"});
    plan.clients = number("CLIENTS", *++arguments, 1, MAX_CLIENTS);
    plan.depth = number("DEPTH", *++arguments, 1, plan.pipelines ? 1000 : 1);
    plan.keys = number("KEYS", *++arguments, 1, MAX_KEYS);
    plan.value_bytes = number("VALUE_BYTES", *++arguments, 1, MAX_VALUE);
    plan.warm_up = number("WARM_UP_MS", *++arguments, 0, 3600000) / 1e3;
    plan.seconds = number("MS", *++arguments, 1, 3600000) / 1e3;
    plan.rate = number("RATE", *++arguments, 0, MAX_SAMPLES);
    plan.first = number("FIRST", *++arguments, 0, plan.keys);
    plan.limit = number("LIMIT", *++arguments, 0, plan.keys - plan.first);
    for (int server = 0; server < plan.servers; server++) plan.ports[server] = number("PORT", *++arguments, 1, 65535);
    long routes = fread(plan.routes, 1, MAX_KEYS, stdin);
    plan.routed = routes > 0;
    if (plan.depth > 1 && (plan.routed || plan.rate)) fail("a pipeline takes no ROUTES or RATE");
    if (plan.routed && routes != plan.keys) fail("ROUTES must be empty or have one byte for each key");
    for (long key = 0; key < routes; key++)
        if (plan.routes[key] >= plan.servers) fail("the route of key %ld is not the index of a port", key);
}

int main(int count, char **arguments) {
    read_options(count, arguments);
    read_plan(count - optind + 1, arguments + optind - 1);
    srandom(getpid());
    for (int value = 0; value < VALUES; value++)
        for (int index = 0; index < plan.value_bytes; index++) values[value][index] = 'a' + random() % 26;
    double before = server_cpu();
    connect_clients();
    // Applications keep their connections, so the handshakes must not inflate a short run's cost per operation.
    handshake_server_cpu = server_cpu() - before;
    if (plan.authority) handshake_cpu = read_clock(CLOCK_PROCESS_CPUTIME_ID);
    run();
    report();
}
