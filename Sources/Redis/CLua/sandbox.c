// The entry points: each runs Lua in protected mode, and is the target of kv_lua_stop.
#ifdef KV_LUA
#include "sandbox.h"

#include <stdlib.h>

// A script that grows the heap by more than this is followed by a full collection.
enum { TOLERATED_GARBAGE = 1 << 20, STARTUP_MEMORY = 1 << 20 };

typedef struct {
    const char *text;
    size_t size;
    int function;
    bool has_failed;
} Job;

static KVLuaOutcome enter(KVLuaSandbox *sandbox, KVLuaBudget budget, lua_CFunction body, Job *job) {
    kv_lua_set_budget(sandbox, budget);
    if (setjmp(sandbox->exit) != 0) return sandbox->stop;
    // The bodies catch the errors of scripts, so only a failed allocation gets this far.
    if (lua_cpcall(sandbox->lua, body, job) != 0) kv_lua_stop(sandbox, KVLuaOutcomeOutOfMemory);
    if (sandbox->stop != KVLuaOutcomeFinished) return sandbox->stop;
    return job->has_failed ? KVLuaOutcomeFailed : KVLuaOutcomeFinished;
}

// Records where an error was raised: in the innermost function that is not built in.
static int locate_error(lua_State *L) {
    enum { LOCATED_LEVELS = 8 };
    KVLuaSandbox *sandbox = sandbox_of(L);
    lua_Debug frame;
    for (int level = 1; level <= LOCATED_LEVELS && lua_getstack(L, level, &frame); level++) {
        lua_getinfo(L, "Sl", &frame);
        if (frame.currentline < 0) continue;
        sandbox->error_line = frame.currentline;
        snprintf(sandbox->error_source, sizeof sandbox->error_source, "%s", frame.source);
        break;
    }
    return 1;
}

static int prepare(lua_State *L) {
    kv_lua_open_globals(L);
    lua_pushcfunction(L, locate_error);
    sandbox_of(L)->error_handler = luaL_ref(L, LUA_REGISTRYINDEX);
    return 0;
}

KVLuaSandbox *kv_lua_open(KVLuaHost host) {
    KVLuaSandbox *sandbox = calloc(1, sizeof *sandbox);
    if (sandbox == NULL) return NULL;
    KVLuaBudget budget = {UINT64_MAX, STARTUP_MEMORY};
    sandbox->host = host;
    kv_lua_set_budget(sandbox, budget);
    sandbox->lua = lua_newstate(kv_lua_allocate, sandbox);
    if (sandbox->lua != NULL) {
        kv_lua_enforce_limits(sandbox->lua);
        if (enter(sandbox, budget, prepare, &(Job){0}) == KVLuaOutcomeFinished) return sandbox;
    }
    kv_lua_close(sandbox);
    return NULL;
}

void kv_lua_close(KVLuaSandbox *sandbox) {
    // The finalizers of cjson need stack space.
    sandbox->allocate_until = UINT64_MAX;
    if (sandbox->lua != NULL) lua_close(sandbox->lua);
    free(sandbox);
}

size_t kv_lua_memory(const KVLuaSandbox *sandbox) { return sandbox->used; }

static void put_string(lua_State *L, KVLuaKind kind) {
    size_t size;
    const char *text = lua_tolstring(L, -1, &size);
    kv_lua_put_text(sandbox_of(L), kind, text, size);
}

static int compile(lua_State *L) {
    Job *job = lua_touserdata(L, 1);
    job->has_failed = kv_lua_load(L, job->text, job->size, "@user_script") != 0;
    if (job->has_failed) {
        put_string(L, KVLuaKindString);
    } else {
        job->function = luaL_ref(L, LUA_REGISTRYINDEX);
    }
    return 0;
}

KVLuaOutcome kv_lua_compile(KVLuaSandbox *sandbox, KVLuaBudget budget, const uint8_t *text, size_t size,
                            int *function) {
    Job job = {.text = (const char *)text, .size = size};
    KVLuaOutcome outcome = enter(sandbox, budget, compile, &job);
    *function = job.function;
    return outcome;
}

// Sends the error on top of the stack to the host. It calls no metamethod, because the script has ended.
static void put_error(lua_State *L) {
    KVLuaSandbox *sandbox = sandbox_of(L);
    if (lua_istable(L, -1)) {
        if (!kv_lua_push_field(L, "err", LUA_TSTRING)) lua_pushliteral(L, "ERR unknown error");
    } else {
        if (lua_isboolean(L, -1)) lua_pushstring(L, lua_toboolean(L, -1) ? "true" : "false");
        if (!lua_isstring(L, -1)) lua_pushstring(L, luaL_typename(L, -1));
        lua_pushliteral(L, "ERR ");
        lua_insert(L, -2);
        lua_concat(L, 2);
    }
    put_string(L, KVLuaKindString);
    if (sandbox->error_line == 0) return;
    kv_lua_put_text(sandbox, KVLuaKindString, sandbox->error_source, strlen(sandbox->error_source));
    kv_lua_put_number(sandbox, KVLuaKindInteger, sandbox->error_line);
}

static int run(lua_State *L) {
    enum { JOB = 1, GLOBALS, HANDLER };
    KVLuaSandbox *sandbox = sandbox_of(L);
    Job *job = lua_touserdata(L, JOB);
    size_t used_before = sandbox->used;
    lua_rawgeti(L, LUA_REGISTRYINDEX, sandbox->globals);
    lua_rawgeti(L, LUA_REGISTRYINDEX, sandbox->error_handler);
    lua_rawgeti(L, LUA_REGISTRYINDEX, job->function);
    kv_lua_take(L);
    lua_setfield(L, GLOBALS, "KEYS");
    kv_lua_take(L);
    lua_setfield(L, GLOBALS, "ARGV");

    job->has_failed = lua_pcall(L, 0, 1, HANDLER) != 0;
    if (sandbox->stop != KVLuaOutcomeFinished) return 0;
    if (job->has_failed) {
        put_error(L);
    } else {
        kv_lua_put_result(L);
    }

    // Undoes everything that a script can change: its arguments and the settings of cjson.
    lua_settop(L, GLOBALS);
    lua_pushboolean(L, false);
    lua_setfield(L, GLOBALS, "KEYS");
    lua_pushboolean(L, false);
    lua_setfield(L, GLOBALS, "ARGV");
    if (sandbox->has_configured_json) kv_lua_reset_json(L);
    if (sandbox->used > used_before + TOLERATED_GARBAGE) lua_gc(L, LUA_GCCOLLECT, 0);
    return 0;
}

KVLuaOutcome kv_lua_run(KVLuaSandbox *sandbox, KVLuaBudget budget, int function, uint64_t seed) {
    sandbox->random = seed;
    sandbox->is_resp3 = false;
    sandbox->error_line = 0;
    return enter(sandbox, budget, run, &(Job){.function = function});
}
#endif
