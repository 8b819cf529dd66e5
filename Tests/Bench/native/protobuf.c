#include "protobuf.h"

#include <string.h>

#include "support.h"

enum { VARINT = 0, DELIMITED = 2 };

size_t write_integer(char *target, int field, uint64_t value) {
    size_t used = 0;
    target[used++] = field << 3 | VARINT;
    for (; value > 127; value >>= 7) target[used++] = value | 128;
    target[used++] = value;
    return used;
}

size_t write_field(char *target, int field, const char *bytes, size_t length) {
    size_t used = write_integer(target, field, length);
    target[0] |= DELIMITED;
    memcpy(target + used, bytes, length);
    return used + length;
}

static uint64_t read_varint(Bytes *bytes) {
    uint64_t value = 0;
    for (int shift = 0; shift < 64 && bytes->length; shift += 7) {
        uint8_t byte = *bytes->start++;
        bytes->length--;
        value |= (uint64_t)(byte & 127) << shift;
        if (byte < 128) return value;
    }
    fail("a response has a malformed varint");
}

Bytes next_field(Bytes *message, unsigned field) {
    while (message->length) {
        uint64_t tag = read_varint(message), value = read_varint(message);
        size_t length = (tag & 7) == DELIMITED ? value : 0;
        if (((tag & 7) != DELIMITED && (tag & 7) != VARINT) || length > message->length) fail("a response is malformed");
        Bytes content = {message->start, length, value};
        *message = (Bytes){message->start + length, message->length - length};
        if (tag >> 3 == field && value) return content;
    }
    return (Bytes){NULL, 0};
}

Bytes find_field(Bytes message, unsigned field) { return next_field(&message, field); }
