// A single-threaded client for watches, listings and locks on kvstore (HTTP/1.1) and etcd (gRPC).
// coordination_client.py runs it. It prints lines of JSON, or exits with status 1 at the first bad response.
#include "loads.h"

struct Plan plan;

Link *link_of(int client) {
    static Link links[MAX_CLIENTS];
    Link *link = &links[plan.is_multiplexed ? client % plan.port_count : client];
    link->port = plan.ports[client % plan.port_count];
    return link;
}

size_t write_prefix(char *target, const char *prefix) {
    size_t used = write_field(target, REQUEST_KEY, prefix, strlen(prefix));
    used += write_field(target + used, RANGE_END, prefix, strlen(prefix));
    target[used - 1]++;
    return used;
}

// Ends at a completion, so that a load that has stalled fails instead of reporting a rate.
static void poll_for(double seconds, const long *completed) {
    double end = now() + seconds;
    while (now() < end) poll_links();
    for (long before = *completed; *completed == before; poll_links())
        if (now() > end + PATIENCE_SECONDS) fail("no progress for %d s", PATIENCE_SECONDS);
}

void measure_rate(const long *completed, long clients) {
    while (*completed < clients) poll_for(0, completed);
    poll_for(plan.seconds / 5, completed);
    double began = now();
    long before = *completed;
    poll_for(plan.seconds, completed);
    printf("{\"requests\":%ld,\"per_second\":%f,\"cpu_seconds\":%f}\n", *completed,
           (*completed - before) / (now() - began), read_clock(CLOCK_PROCESS_CPUTIME_ID));
}

int main(int count, char **arguments) {
    const char *usage = "usage: http|grpc|grpc-multiplexed prefix|keys|list|lock KEY COUNT MS PORT...";
    plan.port_count = count - 6;
    if (plan.port_count < 1 || plan.port_count > MAX_PORTS) fail("%s", usage);
    const char *protocol = *++arguments, *load = *++arguments;
    plan.is_multiplexed = !strcmp(protocol, "grpc-multiplexed");
    plan.is_etcd = plan.is_multiplexed || !strcmp(protocol, "grpc");
    if (plan.is_etcd ? !grpc_call : strcmp(protocol, "http")) fail("this build has no protocol %s", protocol);
    plan.key = *++arguments;
    if (!*plan.key || strlen(plan.key) > 32) fail("KEY must have 1 to 32 bytes");
    plan.count = number("COUNT", *++arguments, 1, strcmp(load, "lock") ? MAX_WATCHERS : MAX_CLIENTS - 1);
    plan.seconds = number("MS", *++arguments, 1, 3600000) / 1e3;
    for (int index = 0; index < plan.port_count; index++) plan.ports[index] = number("PORT", *++arguments, 1, 65535);
    setlinebuf(stdout);
    if (!strcmp(load, "prefix") || !strcmp(load, "keys")) run_watchers(!strcmp(load, "keys"));
    else if (!strcmp(load, "list")) run_listings();
    else if (!strcmp(load, "lock")) run_locks();
    else fail("%s", usage);
}
