// The limits on a script's time and memory.
#ifdef KV_LUA
#include <stdlib.h>
#include <time.h>

#include "sandbox.h"

// One instruction can compare or copy megabytes, so the clock is read often.
enum { INSTRUCTIONS_BETWEEN_CHECKS = 32, SOURCE_BYTES_BETWEEN_CHECKS = 256 };

uint64_t kv_lua_now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC_COARSE, &time);
    return (uint64_t)time.tv_sec * 1000000000 + (uint64_t)time.tv_nsec;
}

static bool must_stop(KVLuaSandbox *sandbox) {
    sandbox->work = 0;
    if (sandbox->stop == KVLuaOutcomeFinished && kv_lua_now() >= sandbox->deadline) {
        sandbox->stop = KVLuaOutcomeOutOfTime;
    }
    return sandbox->stop != KVLuaOutcomeFinished;
}

void kv_lua_stop(KVLuaSandbox *sandbox, KVLuaOutcome reason) {
    if (sandbox->stop == KVLuaOutcomeFinished) sandbox->stop = reason;
    longjmp(sandbox->exit, 1);
}

void kv_lua_check(KVLuaSandbox *sandbox) {
    if (must_stop(sandbox)) kv_lua_stop(sandbox, sandbox->stop);
}

// A script can catch the error of a failed allocation, but the hook stops it before its next call.
void *kv_lua_allocate(void *context, void *block, size_t old_size, size_t size) {
    KVLuaSandbox *sandbox = context;
    if (size == 0) {
        free(block);
        sandbox->used -= old_size;
        return NULL;
    }
    if (size > old_size) {
        size_t growth = size - old_size;
        bool fits = sandbox->used <= sandbox->ceiling && growth <= sandbox->ceiling - sandbox->used;
        if (!fits && sandbox->stop == KVLuaOutcomeFinished) sandbox->stop = KVLuaOutcomeOutOfMemory;
        sandbox->work += growth;
        bool is_due = !fits || sandbox->work >= WORK_BETWEEN_CHECKS;
        if (is_due && must_stop(sandbox) && kv_lua_now() >= sandbox->allocate_until) return NULL;
    }
    void *moved = realloc(block, size);
    if (moved == NULL && size > old_size) {
        sandbox->stop = KVLuaOutcomeOutOfMemory;
        return NULL;
    }
    sandbox->used += size - old_size;
    // Lua assumes that shrinking cannot fail.
    return moved != NULL ? moved : block;
}

static void schedule_collection(KVLuaSandbox *sandbox) {
    sandbox->collect_at = sandbox->used + (sandbox->ceiling - sandbox->used) / 2;
}

void kv_lua_set_budget(KVLuaSandbox *sandbox, KVLuaBudget budget) {
    sandbox->deadline = budget.deadline;
    sandbox->ceiling = sandbox->used + budget.memory;
    schedule_collection(sandbox);
}

static void hook(lua_State *L, lua_Debug *event) {
    (void)event;
    KVLuaSandbox *sandbox = sandbox_of(L);
    kv_lua_check(sandbox);
    // Lua 5.1 does not collect when an allocation fails, so garbage would otherwise count towards the limit.
    if (sandbox->used > sandbox->collect_at) {
        lua_gc(L, LUA_GCCOLLECT, 0);
        schedule_collection(sandbox);
    }
}

// Lua would exit the process when it cannot grow the stack of a suspended coroutine.
static int panic(lua_State *L) { kv_lua_stop(sandbox_of(L), KVLuaOutcomeOutOfMemory); }

void kv_lua_enforce_limits(lua_State *L) {
    lua_atpanic(L, panic);
    // Coroutines inherit the hook.
    lua_sethook(L, hook, LUA_MASKCALL | LUA_MASKCOUNT, INSTRUCTIONS_BETWEEN_CHECKS);
}

typedef struct {
    const char *text;
    size_t size;
} Source;

// The compiler takes quadratic time for some input. Ending the input, rather than jumping, lets it free its buffer.
static const char *read_source(lua_State *L, void *context, size_t *size) {
    Source *source = context;
    if (must_stop(sandbox_of(L))) source->size = 0;
    *size = source->size < SOURCE_BYTES_BETWEEN_CHECKS ? source->size : SOURCE_BYTES_BETWEEN_CHECKS;
    source->text += *size;
    source->size -= *size;
    return source->text - *size;
}

int kv_lua_load(lua_State *L, const char *text, size_t size, const char *name) {
    if (size > 0 && text[0] == LUA_SIGNATURE[0]) {
        lua_pushliteral(L, "loading bytecode is not allowed");
        return LUA_ERRSYNTAX;
    }
    Source source = {size > 0 ? text : "", size};
    int status = lua_load(L, read_source, &source, name);
    kv_lua_check(sandbox_of(L));
    return status;
}
#endif
