// libFuzzer supplies main(), which calls this function.
#include <stddef.h>
#include <stdint.h>

extern void kv_fuzz(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    kv_fuzz(data, size);
    return 0;
}
