// Shared by the files of this target. Each of them is empty unless the package trait Redis defines KV_LUA.
#ifndef KV_LUA_SANDBOX_H
#define KV_LUA_SANDBOX_H

#include <lua5.1/lauxlib.h>
#include <lua5.1/lua.h>
#include <lua5.1/lualib.h>
#include <setjmp.h>
#include <string.h>

#include "kv_lua.h"

struct KVLuaSandbox {
    lua_State *lua;
    KVLuaHost host;
    // Registry references.
    int globals, error_handler;

    jmp_buf exit;
    // KVLuaOutcomeFinished until the script has to stop.
    KVLuaOutcome stop;
    uint64_t deadline;
    // Work since the clock was last read, in units of roughly a nanosecond.
    size_t work;
    size_t used, ceiling, collect_at;
    // Until this time, allocations succeed despite the limits, because cjson leaks its buffers if one fails.
    uint64_t allocate_until;

    // The state of one script.
    uint64_t random;
    bool is_resp3, has_configured_json;
    int error_line;
    char error_source[LUA_IDSIZE];
};

static inline KVLuaSandbox *sandbox_of(lua_State *L) {
    void *sandbox;
    lua_getallocf(L, &sandbox);
    return sandbox;
}

// limits.c
void *kv_lua_allocate(void *sandbox, void *block, size_t old_size, size_t size);
void kv_lua_enforce_limits(lua_State *L);
void kv_lua_set_budget(KVLuaSandbox *sandbox, KVLuaBudget budget);
// Leaves the script without unwinding Lua's stack, so that pcall cannot intervene.
_Noreturn void kv_lua_stop(KVLuaSandbox *sandbox, KVLuaOutcome reason);
// Stops the script if it has exceeded a limit.
void kv_lua_check(KVLuaSandbox *sandbox);
// Like luaL_loadbuffer, but it rejects bytecode and observes the time limit.
int kv_lua_load(lua_State *L, const char *text, size_t size, const char *name);

enum { WORK_BETWEEN_CHECKS = 1 << 14 };

// Loops in C call this, because Lua's hook sees only instructions and calls.
static inline void spend(KVLuaSandbox *sandbox, size_t work) {
    sandbox->work += work;
    if (sandbox->work >= WORK_BETWEEN_CHECKS) kv_lua_check(sandbox);
}

// Like lua_next for the table below the key. A traversal visits every slot, even if the elements were removed, so the
// clock is read at its end.
static inline bool next_entry(lua_State *L) {
    if (lua_next(L, -2)) return true;
    kv_lua_check(sandbox_of(L));
    return false;
}

// Stops the script unless `size` bytes outside Lua's heap fit into its memory limit.
static inline void require_memory(KVLuaSandbox *sandbox, size_t size) {
    if (sandbox->used + size > sandbox->ceiling) kv_lua_stop(sandbox, KVLuaOutcomeOutOfMemory);
}

// globals.c
void kv_lua_open_globals(lua_State *L);
// Replaces functions of the table on top of the stack. Each new function has the old one as its upvalue.
void kv_lua_override(lua_State *L, const luaL_Reg *functions);
// Raises an error if the value is a read-only table.
void kv_lua_check_writable(lua_State *L, int index);

// Continues in the function that kv_lua_override replaced, which must not have upvalues.
static inline int call_original(lua_State *L) { return lua_tocfunction(L, lua_upvalueindex(1))(L); }

// These change the standard libraries in the global table.
void kv_lua_restrict_libraries(lua_State *L);
void kv_lua_replace_patterns(lua_State *L);

// Each of these pushes a library.
int kv_lua_open_redis(lua_State *L);
int kv_lua_open_json(lua_State *L);
int kv_lua_open_msgpack(lua_State *L);
int kv_lua_open_struct(lua_State *L);

// json.c: restores the default settings of the library that scripts share.
void kv_lua_reset_json(lua_State *L);
void kv_lua_share_json(lua_State *L);

// values.c
// Pushes the host's next value, and returns its kind.
KVLuaKind kv_lua_take(lua_State *L);
// Pops a script's result and sends it to the host.
void kv_lua_put_result(lua_State *L);
void kv_lua_put_text(KVLuaSandbox *sandbox, KVLuaKind kind, const char *text, size_t size);
void kv_lua_put_number(KVLuaSandbox *sandbox, KVLuaKind kind, double number);
// Pushes a field of the table on top of the stack if it has the type. Ignores metatables.
bool kv_lua_push_field(lua_State *L, const char *name, int type);
// Replaces the value on top of the stack with a table that has it as its only field.
void kv_lua_wrap(lua_State *L, const char *name);

#endif
