#include <stdbool.h>

void kv_shared_map_register(const char *name, int lock_byte);

/// Handles a SIGBUS at `address`. Returns whether the access can be repeated. Only makes calls that are safe in a signal handler.
bool kv_shared_map_rescue(void *address);
