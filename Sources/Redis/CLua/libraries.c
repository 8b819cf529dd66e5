// Replaces the standard functions that could escape the sandbox or its limits, or affect a later script.
#ifdef KV_LUA
#include <limits.h>
#include <math.h>

#include "sandbox.h"

// MARK: Base

static int load_text(lua_State *L, const char *default_name) {
    size_t size;
    const char *text = luaL_checklstring(L, 1, &size);
    if (kv_lua_load(L, text, size, luaL_optstring(L, 2, default_name)) == 0) return 1;
    lua_pushnil(L);
    lua_insert(L, -2);
    return 2;
}

static int load_string(lua_State *L) { return load_text(L, luaL_checkstring(L, 1)); }

// Reads all pieces first: Lua 5.1 frees the chunk name too early if the reader collects garbage (CVE-2025-49844).
static int load_pieces(lua_State *L) {
    luaL_checktype(L, 1, LUA_TFUNCTION);
    lua_settop(L, 2);
    luaL_Buffer text;
    luaL_buffinit(L, &text);
    for (;;) {
        lua_pushvalue(L, 1);
        lua_call(L, 0, 1);
        if (!lua_isnil(L, -1) && !lua_isstring(L, -1)) return luaL_error(L, "reader function must return a string");
        if (lua_objlen(L, -1) == 0) break;
        luaL_addvalue(&text);
    }
    lua_pop(L, 1);
    luaL_pushresult(&text);
    lua_replace(L, 1);
    return load_text(L, "=(load)");
}

// As in Redis 7, the error table of redis.call is caught as its text.
static int protected_call(lua_State *L) {
    luaL_checkany(L, 1);
    bool has_failed = lua_pcall(L, lua_gettop(L) - 1, LUA_MULTRET, 0) != 0;
    if (has_failed && lua_istable(L, -1) && kv_lua_push_field(L, "err", LUA_TSTRING)) lua_replace(L, -2);
    luaL_checkstack(L, 1, "too many results");
    lua_pushboolean(L, !has_failed);
    lua_insert(L, 1);
    return lua_gettop(L);
}

// Calls the handler after unwinding. At the point of the error, the hook that enforces the limits may be disabled.
static int handled_call(lua_State *L) {
    luaL_checkany(L, 2);
    lua_settop(L, 2);
    lua_insert(L, 1);
    bool has_failed = lua_pcall(L, 0, LUA_MULTRET, 0) != 0;
    if (has_failed) {
        lua_pushvalue(L, 1);
        lua_insert(L, 2);
        if (lua_pcall(L, 1, 1, 0) != 0) {
            lua_pop(L, 1);
            lua_pushliteral(L, "error in error handling");
        }
    }
    lua_pushboolean(L, !has_failed);
    lua_replace(L, 1);
    return lua_gettop(L);
}

// The original overflows when it computes the number of results (CVE-2025-46817).
static int unpack(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    int64_t first = luaL_optint(L, 2, 1), last = luaL_opt(L, luaL_checkint, 3, (int)lua_objlen(L, 1));
    if (first > last) return 0;
    if (last - first >= LUAI_MAXCSTACK || !lua_checkstack(L, (int)(last - first + 1))) {
        return luaL_error(L, "too many results to unpack");
    }
    for (int64_t index = first; index <= last; index++) lua_rawgeti(L, 1, (int)index);
    return (int)(last - first + 1);
}

// The collector's settings would outlast the script, so the options that change them have no effect.
static int collect_garbage(lua_State *L) {
    static const char *const options[] = {
        "collect", "count", "step", "stop", "restart", "setpause", "setstepmul", NULL,
    };
    int option = luaL_checkoption(L, 1, "collect", options);
    if (option == 1) return call_original(L);
    if (option <= 2) lua_gc(L, LUA_GCCOLLECT, 0);
    if (option == 2) {
        lua_pushboolean(L, true);
    } else {
        lua_pushinteger(L, 0);
    }
    return 1;
}

// MARK: Tables

// A sparse table can have a length of billions, so moving its elements is not bounded by the memory limit.
static void move_element(lua_State *L, KVLuaSandbox *sandbox, int from, int to) {
    spend(sandbox, 16);
    lua_rawgeti(L, 1, from);
    lua_rawseti(L, 1, to);
}

static int writable_length(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    kv_lua_check_writable(L, 1);
    size_t length = lua_objlen(L, 1);
    luaL_argcheck(L, length < INT_MAX, 1, "array too big");
    return (int)length;
}

static int insert(lua_State *L) {
    int end = writable_length(L) + 1, count = lua_gettop(L);
    if (count != 2 && count != 3) return luaL_error(L, "wrong number of arguments to 'insert'");
    int position = count == 3 ? luaL_checkint(L, 2) : end;
    KVLuaSandbox *sandbox = sandbox_of(L);
    for (int index = end; index > position; index--) move_element(L, sandbox, index - 1, index);
    lua_rawseti(L, 1, position);
    return 0;
}

static int remove_element(lua_State *L) {
    int last = writable_length(L), position = luaL_optint(L, 2, last);
    if (position < 1 || position > last) return 0;
    lua_rawgeti(L, 1, position);
    KVLuaSandbox *sandbox = sandbox_of(L);
    for (int index = position; index < last; index++) move_element(L, sandbox, index + 1, index);
    lua_pushnil(L);
    lua_rawseti(L, 1, last);
    return 1;
}

static int is_less(lua_State *L) {
    lua_pushboolean(L, lua_lessthan(L, 1, 2));
    return 1;
}

// With a comparison function, every comparison is a call, which the hook sees.
static int sort(lua_State *L) {
    luaL_argcheck(L, writable_length(L) < INT_MAX / 2, 1, "array too big");
    if (lua_isnoneornil(L, 2)) {
        lua_settop(L, 1);
        lua_pushcfunction(L, is_less);
    }
    return call_original(L);
}

// MARK: Strings and numbers

// The original takes seconds to repeat an empty string two billion times.
static int repeat(lua_State *L) {
    size_t size;
    const char *text = luaL_checklstring(L, 1, &size);
    lua_Number count = luaL_checknumber(L, 2);
    size_t total = count >= 1 ? size * (size_t)fmin(count, INT_MAX) : 0;
    char *result = lua_newuserdata(L, total);
    if (total > 0) memcpy(result, text, size);
    for (size_t done = size; done < total; done *= 2) {
        memcpy(result + done, result, done < total - done ? done : total - done);
    }
    lua_pushlstring(L, result, total);
    return 1;
}

// SplitMix64. The original shares the state of the C library with the whole process.
static int random_number(lua_State *L) {
    uint64_t bits = sandbox_of(L)->random += 0x9E3779B97F4A7C15;
    bits = (bits ^ bits >> 30) * 0xBF58476D1CE4E5B9;
    bits = (bits ^ bits >> 27) * 0x94D049BB133111EB;
    lua_Number fraction = (lua_Number)((bits ^ bits >> 31) >> 11) * 0x1p-53;
    int count = lua_gettop(L);
    if (count > 2) return luaL_error(L, "wrong number of arguments");
    if (count == 0) {
        lua_pushnumber(L, fraction);
        return 1;
    }
    lua_Number low = count == 2 ? luaL_checkint(L, 1) : 1, high = luaL_checkint(L, count);
    luaL_argcheck(L, low <= high, count, "interval is empty");
    lua_pushnumber(L, floor(fraction * (high - low + 1)) + low);
    return 1;
}

static int seed_random(lua_State *L) {
    sandbox_of(L)->random = (uint64_t)luaL_checkinteger(L, 1);
    return 0;
}

// The original writes outside its buffer for a width of -2^31 (CVE-2024-31449).
static int to_hexadecimal(lua_State *L) {
    if (!lua_isnone(L, 2)) {
        lua_pushnumber(L, fmax(-8, fmin(8, luaL_checknumber(L, 2))));
        lua_replace(L, 2);
    }
    return call_original(L);
}

static void override_in(lua_State *L, const char *library, const luaL_Reg *functions) {
    lua_getglobal(L, library);
    kv_lua_override(L, functions);
    lua_pop(L, 1);
}

void kv_lua_restrict_libraries(lua_State *L) {
    // newproxy is the only way to create a finalizer, which would run without the hook. A change of environment
    // would outlast the script; current releases of Redis have also removed these functions.
    static const char *const removed[] = {"dofile", "loadfile", "print", "newproxy", "getfenv", "setfenv"};
    for (size_t index = 0; index < sizeof removed / sizeof *removed; index++) {
        lua_pushnil(L);
        lua_setglobal(L, removed[index]);
    }
    static const luaL_Reg base[] = {
        {"loadstring", load_string}, {"load", load_pieces}, {"pcall", protected_call},
        {"xpcall", handled_call},    {"unpack", unpack},    {"collectgarbage", collect_garbage},
        {NULL, NULL},
    };
    override_in(L, "_G", base);
    override_in(L, "table", (luaL_Reg[]){{"insert", insert}, {"remove", remove_element}, {"sort", sort}, {NULL, NULL}});
    override_in(L, "string", (luaL_Reg[]){{"rep", repeat}, {NULL, NULL}});
    override_in(L, "math", (luaL_Reg[]){{"random", random_number}, {"randomseed", seed_random}, {NULL, NULL}});
    override_in(L, "bit", (luaL_Reg[]){{"tohex", to_hexadecimal}, {NULL, NULL}});
}
#endif
