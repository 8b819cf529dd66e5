// The part of Protocol Buffers that etcd's messages need. Written field numbers must be below 16.
#pragma once
#include <stddef.h>
#include <stdint.h>

// A gRPC message starts with a compression flag and a 32-bit length.
enum { PREFIX = 5 };

typedef struct {
    const char *start;
    size_t length;
    uint64_t integer;  // The value of an integer field.
} Bytes;

// Both return the number of bytes written.
size_t write_integer(char *target, int field, uint64_t value);
size_t write_field(char *target, int field, const char *bytes, size_t length);
// The content of a field. `start` is NULL if it is absent or zero; other integers have a length of 0.
Bytes find_field(Bytes message, unsigned field);
// Like `find_field`, and moves the message's start past the field, to iterate over a repeated one.
Bytes next_field(Bytes *message, unsigned field);
