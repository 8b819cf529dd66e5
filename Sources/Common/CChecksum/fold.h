// CRC-32C of long input where the processor multiplies without carries in 512-bit registers (VPCLMULQDQ: Intel since Ice
// Lake, AMD since Zen 4): about 45 GB/s, where lanes of the instruction for it (shim.h) give 20.
#ifndef KV_CHECKSUM_FOLD_H
#define KV_CHECKSUM_FOLD_H

#if defined(__x86_64__)
#include <cpuid.h>
#include <immintrin.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#define KV_FOLDING __attribute__((target("sse4.2,pclmul,avx512f,vpclmulqdq")))
#define KV_INLINE static inline __attribute__((always_inline))

/// Whether this processor has the instructions, and the system keeps their registers.
static inline int kv_crc32c_folds(void) {
    unsigned int a, b, c, d;
    // OSXSAVE, then what the system saves of a thread: the registers of SSE, AVX and AVX-512.
    if (!__get_cpuid(1, &a, &b, &c, &d) || (c & 1u << 27) == 0) return 0;
    unsigned int low, high;
    __asm__("xgetbv" : "=a"(low), "=d"(high) : "c"(0));
    if ((low & 0xE6) != 0xE6) return 0;
    return __get_cpuid_count(7, 0, &a, &b, &c, &d) && (b & 1u << 16) != 0 && (c & 1u << 10) != 0;
}

/// `bits` moved past the bytes that lie between it and `next`, which `distance` stands for, and added to `next`.
KV_FOLDING KV_INLINE __m512i kv_fold(__m512i bits, __m512i distance, __m512i next) {
    const __m512i low = _mm512_clmulepi64_epi128(bits, distance, 0x00);
    const __m512i high = _mm512_clmulepi64_epi128(bits, distance, 0x11);
    return _mm512_ternarylogic_epi64(low, high, next, 0x96);  // low ^ high ^ next
}

/// Reads 64 bytes, and writes what it read to `copy` if there is one.
KV_FOLDING KV_INLINE __m512i kv_fold_load(const uint8_t *bytes, uint8_t *copy, size_t offset) {
    const __m512i read = _mm512_loadu_si512(bytes + offset);
    if (copy) _mm512_storeu_si512(copy + offset, read);
    return read;
}

/// What the first and the second 64 bits of each 128 are multiplied with: remainders of powers of x by the polynomial.
KV_FOLDING KV_INLINE __m512i kv_fold_distance(uint32_t first, uint32_t second) {
    return _mm512_broadcast_i32x4(_mm_set_epi64x(second, first));
}

/// The running state, not inverted, after the first bytes of `bytes`: as many whole 64 as there are, at least one; `copy`
/// may be null. `done` says how many they were.
///
/// The checksum is a remainder, so 64 bytes may be replaced by a product that has the same one further on, which is added to
/// what stands there (Gopal and others, Fast CRC Computation for Generic Polynomials Using PCLMULQDQ Instruction, 2009).
/// Four registers do so side by side, since one product takes several cycles.
KV_FOLDING KV_INLINE uint32_t kv_crc32c_blocks(
    uint32_t state, const uint8_t *bytes, uint8_t *copy, size_t count, size_t *done) {
    // x^(512 + 31) and x^(512 - 33): 64 bytes on.
    const __m512i one = kv_fold_distance(0x740EEF02, 0x9E4ADDF8);
    const __m512i start = _mm512_zextsi128_si512(_mm_cvtsi32_si128((int)state));
    __m512i last = _mm512_xor_si512(kv_fold_load(bytes, copy, 0), start);
    size_t offset = 64;
    if (count >= 512) {
        // x^(2048 + 31) and x^(2048 - 33): 256 bytes on.
        const __m512i four = kv_fold_distance(0xDCB17AA4, 0xB9E02B86);
        __m512i first = last, second = kv_fold_load(bytes, copy, 64), third = kv_fold_load(bytes, copy, 128);
        last = kv_fold_load(bytes, copy, 192);
        for (offset = 256; count - offset >= 256; offset += 256) {
            first = kv_fold(first, four, kv_fold_load(bytes, copy, offset));
            second = kv_fold(second, four, kv_fold_load(bytes, copy, offset + 64));
            third = kv_fold(third, four, kv_fold_load(bytes, copy, offset + 128));
            last = kv_fold(last, four, kv_fold_load(bytes, copy, offset + 192));
        }
        last = kv_fold(kv_fold(kv_fold(first, one, second), one, third), one, last);
    }
    for (; count - offset >= 64; offset += 64) last = kv_fold(last, one, kv_fold_load(bytes, copy, offset));
    *done = offset;
    uint64_t words[8], rest = 0;
    _mm512_storeu_si512(words, last);
    for (int index = 0; index < 8; index++) rest = _mm_crc32_u64(rest, words[index]);
    return (uint32_t)rest;
}

/// The running state, not inverted, after `count` more bytes, which must be 64 or more; `copy` gets them too unless it is
/// null. Only where kv_crc32c_folds says so.
KV_FOLDING static inline uint32_t kv_crc32c_fold(uint32_t state, const uint8_t *bytes, uint8_t *copy, size_t count) {
    size_t done;
    // One loop that copies and one that doesn't.
    uint64_t rest = copy ? kv_crc32c_blocks(state, bytes, copy, count, &done)
                         : kv_crc32c_blocks(state, bytes, NULL, count, &done);
    for (; count - done >= 8; done += 8) {
        uint64_t word;
        memcpy(&word, bytes + done, sizeof word);
        if (copy) memcpy(copy + done, &word, sizeof word);
        rest = _mm_crc32_u64(rest, word);
    }
    for (; done < count; done++) {
        const uint8_t byte = bytes[done];
        if (copy) copy[done] = byte;
        rest = _mm_crc32_u8((uint32_t)rest, byte);
    }
    return (uint32_t)rest;
}

#undef KV_FOLDING
#undef KV_INLINE
#endif

#endif
