// A sandboxed Lua 5.1 interpreter for Redis scripts.
//
// Lua raises errors with longjmp, which must not cross a Swift frame. The host therefore never calls Lua: values
// cross this interface one at a time, and every callback returns before an error is raised.
#ifndef KV_LUA_H
#define KV_LUA_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define KV_LUA_ENUM enum __attribute__((enum_extensibility(closed)))

typedef KV_LUA_ENUM {
    KVLuaKindNull,
    KVLuaKindBoolean,
    KVLuaKindInteger,
    KVLuaKindDouble,
    KVLuaKindString,
    KVLuaKindStatus,
    KVLuaKindError,
    KVLuaKindBigNumber,
    KVLuaKindVerbatim,  // two strings: the format and the text
    KVLuaKindArray,
    KVLuaKindMap,  // alternating keys and values
    KVLuaKindSet,
} KVLuaKind;

// A scalar, or an aggregate of `count` values. `bytes` is valid until the next callback.
typedef struct {
    KVLuaKind kind;
    double number;
    const uint8_t *bytes;
    size_t count;
} KVLuaValue;

typedef KV_LUA_ENUM {
    KVLuaRequestCallRESP2,
    KVLuaRequestCallRESP3,
    KVLuaRequestCheckPermission,
    KVLuaRequestDigest,
} KVLuaRequest;

typedef struct {
    void *context;
    // Receives a value from the script. An aggregate follows its elements.
    void (*put)(void *context, KVLuaValue value);
    // Supplies a value to the script. An aggregate precedes its elements.
    KVLuaValue (*take)(void *context);
    // Consumes the values that were put, and prepares one reply to be taken. False stops the script.
    bool (*request)(void *context, KVLuaRequest request);
} KVLuaHost;

typedef KV_LUA_ENUM {
    KVLuaOutcomeFinished,
    // The script has an error. The host received its text, then the source name and line if they are known.
    KVLuaOutcomeFailed,
    // After the remaining outcomes, the sandbox can only be closed.
    KVLuaOutcomeOutOfTime,
    KVLuaOutcomeOutOfMemory,
    KVLuaOutcomeStoppedByHost,
} KVLuaOutcome;

typedef struct {
    uint64_t deadline;  // on the clock of kv_lua_now
    size_t memory;      // in addition to the memory that the sandbox already uses
} KVLuaBudget;

typedef struct KVLuaSandbox KVLuaSandbox;

// Monotonic nanoseconds, with a resolution of a few milliseconds.
uint64_t kv_lua_now(void);

// Returns NULL if the system is out of memory.
KVLuaSandbox *kv_lua_open(KVLuaHost host);
void kv_lua_close(KVLuaSandbox *sandbox);

// The bytes that the sandbox uses, including compiled scripts and a bounded amount of garbage.
size_t kv_lua_memory(const KVLuaSandbox *sandbox);

// Compiles source text into a function that lives as long as the sandbox.
KVLuaOutcome kv_lua_compile(KVLuaSandbox *sandbox, KVLuaBudget budget, const uint8_t *text, size_t size, int *function);

// Takes KEYS and ARGV from the host, runs the function and puts its result.
KVLuaOutcome kv_lua_run(KVLuaSandbox *sandbox, KVLuaBudget budget, int function, uint64_t seed);

#endif
