// The processor's own instruction for CRC-32C, where it has one; Swift has no name for it.
#ifndef KV_CHECKSUM_H
#define KV_CHECKSUM_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

// Bytes of each of the three runs that kv_crc32c works on side by side: long ones, then short ones for the rest.
enum { KV_CRC32C_LONG_LANE = 1024, KV_CRC32C_SHORT_LANE = 64 };

#if defined(__x86_64__)
#include <cpuid.h>

/// Whether this processor has the instruction (SSE 4.2).
static inline int kv_crc32c_exists(void) {
    unsigned int a, b, c, d;
    return __get_cpuid(1, &a, &b, &c, &d) && (c & bit_SSE4_2) != 0;
}

static inline uint64_t kv_crc32c_load(const uint8_t *bytes) {
    uint64_t word;
    memcpy(&word, bytes, sizeof word);
    return word;
}

/// The state after as many bytes of zeros as a lane has: four look-ups in the tables `shift` for that length.
static inline uint32_t kv_crc32c_shift(const uint32_t *shift, uint32_t state) {
    return shift[state & 0xFF] ^ shift[256 + (state >> 8 & 0xFF)] ^ shift[512 + (state >> 16 & 0xFF)]
        ^ shift[768 + (state >> 24)];
}

/// The running state after all blocks of three lanes in `bytes`; `done` says where they end.
///
/// The instruction takes three cycles but one can begin in each, so input is cut into three lanes that don't wait for
/// each other; the checksum is linear, so a lane's state moves past the bytes behind it by `shift`.
__attribute__((target("sse4.2")))
static inline __attribute__((always_inline)) uint32_t kv_crc32c_lanes(
    uint64_t state, const uint8_t *bytes, size_t count, size_t *done, size_t lane, const uint32_t *shift) {
    for (; count - *done >= 3 * lane; *done += 3 * lane) {
        uint64_t second = 0, third = 0;
        for (size_t offset = *done; offset < *done + lane; offset += 8) {
            state = __builtin_ia32_crc32di(state, kv_crc32c_load(bytes + offset));
            second = __builtin_ia32_crc32di(second, kv_crc32c_load(bytes + offset + lane));
            third = __builtin_ia32_crc32di(third, kv_crc32c_load(bytes + offset + 2 * lane));
        }
        state = kv_crc32c_shift(shift, (uint32_t)state) ^ second;
        state = kv_crc32c_shift(shift, (uint32_t)state) ^ third;
    }
    return (uint32_t)state;
}

/// The running state, not inverted, after `count` more bytes. Only where kv_crc32c_exists says so. `shifts` has the tables for
/// long lanes and behind them those for short ones.
__attribute__((target("sse4.2")))
static inline uint32_t kv_crc32c(uint32_t start, const uint8_t *bytes, size_t count, const uint32_t *shifts) {
    size_t done = 0;
    uint64_t state = kv_crc32c_lanes(start, bytes, count, &done, KV_CRC32C_LONG_LANE, shifts);
    state = kv_crc32c_lanes(state, bytes, count, &done, KV_CRC32C_SHORT_LANE, shifts + 1024);
    for (; count - done >= 8; done += 8) state = __builtin_ia32_crc32di(state, kv_crc32c_load(bytes + done));
    uint32_t rest = (uint32_t)state;
    for (; done < count; done++) rest = __builtin_ia32_crc32qi(rest, bytes[done]);
    return rest;
}
#endif

#endif
