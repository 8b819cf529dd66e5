// Converts between Lua values and Redis replies.
#ifdef KV_LUA
#include "sandbox.h"

// VALUE_SIZE approximates the host's memory for one element of a reply.
enum { MAXIMUM_REPLY_DEPTH = 128, VALUE_SIZE = 32 };

void kv_lua_wrap(lua_State *L, const char *name) {
    lua_createtable(L, 0, 1);
    lua_insert(L, -2);
    lua_setfield(L, -2, name);
}

bool kv_lua_push_field(lua_State *L, const char *name, int type) {
    lua_pushstring(L, name);
    lua_rawget(L, -2);
    if (lua_type(L, -1) == type) return true;
    lua_pop(L, 1);
    return false;
}

// MARK: From the host

static void take_aggregate(lua_State *L, KVLuaValue value) {
    bool is_array = value.kind == KVLuaKindArray;
    lua_createtable(L, is_array ? (int)value.count : 0, 0);
    if (value.kind == KVLuaKindVerbatim) {
        kv_lua_take(L);
        lua_setfield(L, -2, "format");
        kv_lua_take(L);
        lua_setfield(L, -2, "string");
        return kv_lua_wrap(L, "verbatim_string");
    }
    for (size_t index = 0; index < value.count; index++) {
        kv_lua_take(L);
        if (is_array) {
            lua_rawseti(L, -2, (int)index + 1);
            continue;
        }
        if (value.kind == KVLuaKindMap) {
            kv_lua_take(L);
            index++;
        } else {
            lua_pushboolean(L, true);
        }
        lua_rawset(L, -3);
    }
    if (!is_array) kv_lua_wrap(L, value.kind == KVLuaKindMap ? "map" : "set");
}

KVLuaKind kv_lua_take(lua_State *L) {
    KVLuaSandbox *sandbox = sandbox_of(L);
    luaL_checkstack(L, 4, "reply is nested too deeply");
    KVLuaValue value = sandbox->host.take(sandbox->host.context);
    spend(sandbox, VALUE_SIZE + value.count);
    switch (value.kind) {
    case KVLuaKindNull: lua_pushnil(L); break;
    case KVLuaKindBoolean: lua_pushboolean(L, value.number != 0); break;
    case KVLuaKindInteger:
    case KVLuaKindDouble: lua_pushnumber(L, value.number); break;
    case KVLuaKindString:
    case KVLuaKindStatus:
    case KVLuaKindError:
    case KVLuaKindBigNumber: lua_pushlstring(L, (const char *)value.bytes, value.count); break;
    case KVLuaKindVerbatim:
    case KVLuaKindArray:
    case KVLuaKindMap:
    case KVLuaKindSet: take_aggregate(L, value); break;
    }
    if (value.kind == KVLuaKindDouble) kv_lua_wrap(L, "double");
    if (value.kind == KVLuaKindStatus) kv_lua_wrap(L, "ok");
    if (value.kind == KVLuaKindError) kv_lua_wrap(L, "err");
    if (value.kind == KVLuaKindBigNumber) kv_lua_wrap(L, "big_number");
    return value.kind;
}

// MARK: To the host

void kv_lua_put_text(KVLuaSandbox *sandbox, KVLuaKind kind, const char *text, size_t size) {
    sandbox->host.put(sandbox->host.context, (KVLuaValue){.kind = kind, .bytes = (const uint8_t *)text, .count = size});
}

void kv_lua_put_number(KVLuaSandbox *sandbox, KVLuaKind kind, double number) {
    sandbox->host.put(sandbox->host.context, (KVLuaValue){.kind = kind, .number = number});
}

typedef struct {
    lua_State *lua;
    KVLuaSandbox *sandbox;
    // Shared tables and strings are copied, so a reply can be much larger than the Lua value.
    size_t size;
} Result;

static void charge(Result *result, size_t size) {
    result->size += size;
    require_memory(result->sandbox, result->size);
    spend(result->sandbox, size);
}

// Pops a string and sends it.
static void put_string(Result *result, KVLuaKind kind) {
    size_t size;
    const char *text = lua_tolstring(result->lua, -1, &size);
    charge(result, size);
    kv_lua_put_text(result->sandbox, kind, text, size);
    lua_pop(result->lua, 1);
}

static void put_aggregate(Result *result, KVLuaKind kind, size_t count) {
    result->sandbox->host.put(result->sandbox->host.context, (KVLuaValue){.kind = kind, .count = count});
}

static void put_value(Result *result, int depth);

static void put_entries(Result *result, KVLuaKind kind, int depth) {
    lua_State *L = result->lua;
    size_t count = 0;
    for (lua_pushnil(L); next_entry(L); count++) {
        lua_pushvalue(L, -2);
        put_value(result, depth + 1);
        if (kind == KVLuaKindMap) {
            put_value(result, depth + 1);
            count++;
        } else {
            lua_pop(L, 1);
        }
    }
    put_aggregate(result, kind, count);
}

static bool put_verbatim(Result *result) {
    lua_State *L = result->lua;
    int table = lua_gettop(L);
    if (kv_lua_push_field(L, "verbatim_string", LUA_TTABLE) && kv_lua_push_field(L, "string", LUA_TSTRING)) {
        lua_insert(L, -2);
        if (kv_lua_push_field(L, "format", LUA_TSTRING)) {
            put_string(result, KVLuaKindString);
            lua_pop(L, 1);
            put_string(result, KVLuaKindString);
            put_aggregate(result, KVLuaKindVerbatim, 2);
            return true;
        }
    }
    lua_settop(L, table);
    return false;
}

// A field with a special name selects the type of the reply. Any other table is an array up to its first nil.
static void put_table(Result *result, int depth) {
    lua_State *L = result->lua;
    if (kv_lua_push_field(L, "err", LUA_TSTRING)) return put_string(result, KVLuaKindError);
    if (kv_lua_push_field(L, "ok", LUA_TSTRING)) return put_string(result, KVLuaKindStatus);
    if (kv_lua_push_field(L, "double", LUA_TNUMBER)) {
        return kv_lua_put_number(result->sandbox, KVLuaKindDouble, lua_tonumber(L, -1));
    }
    if (kv_lua_push_field(L, "big_number", LUA_TSTRING)) return put_string(result, KVLuaKindBigNumber);
    if (put_verbatim(result)) return;
    if (kv_lua_push_field(L, "map", LUA_TTABLE)) return put_entries(result, KVLuaKindMap, depth);
    if (kv_lua_push_field(L, "set", LUA_TTABLE)) return put_entries(result, KVLuaKindSet, depth);
    int count = 0;
    for (; lua_rawgeti(L, -1, count + 1), !lua_isnil(L, -1); count++) put_value(result, depth + 1);
    put_aggregate(result, KVLuaKindArray, (size_t)count);
}

// Pops a value and sends it.
static void put_value(Result *result, int depth) {
    lua_State *L = result->lua;
    KVLuaSandbox *sandbox = result->sandbox;
    int index = lua_gettop(L), type = lua_type(L, index);
    charge(result, type == LUA_TTABLE || type == LUA_TSTRING ? 2 * VALUE_SIZE : VALUE_SIZE);
    if (type == LUA_TTABLE && (depth >= MAXIMUM_REPLY_DEPTH || !lua_checkstack(L, 8))) {
        lua_pushliteral(L, "ERR reached lua stack limit");
        put_string(result, KVLuaKindError);
    } else if (type == LUA_TTABLE) {
        put_table(result, depth);
    } else if (type == LUA_TSTRING) {
        put_string(result, KVLuaKindString);
    } else if (type == LUA_TNUMBER) {
        kv_lua_put_number(sandbox, KVLuaKindInteger, lua_tonumber(L, index));
    } else if (type == LUA_TBOOLEAN && sandbox->is_resp3) {
        kv_lua_put_number(sandbox, KVLuaKindBoolean, lua_toboolean(L, index));
    } else {
        bool is_true = type == LUA_TBOOLEAN && lua_toboolean(L, index);
        kv_lua_put_number(sandbox, is_true ? KVLuaKindInteger : KVLuaKindNull, is_true);
    }
    lua_settop(L, index - 1);
}

void kv_lua_put_result(lua_State *L) { put_value(&(Result){L, sandbox_of(L), 0}, 0); }
#endif
