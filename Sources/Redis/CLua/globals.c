// The global table and its libraries, all read-only.
//
// Stock Lua has no read-only tables. Scripts therefore see empty proxies, whose metatables forward reads to the
// contents and reject writes. Every function that bypasses metatables has to know about proxies.
#ifdef KV_LUA
#include "sandbox.h"

int luaopen_bit(lua_State *L);

// Its address is the key under which a proxy's metatable holds the contents. Scripts cannot create that key.
static char contents_key;

static int reject_write(lua_State *L) { return luaL_error(L, "Attempt to modify a readonly table"); }

static int reject_unknown_global(lua_State *L) {
    const char *name = lua_isstring(L, 2) ? lua_tostring(L, 2) : luaL_typename(L, 2);
    return luaL_error(L, "Script attempted to access nonexistent global variable '%s'", name);
}

// Replaces the table on top of the stack with a proxy. getmetatable returns the value at `mask` for it.
static void make_readonly(lua_State *L, int mask) {
    lua_newtable(L);
    lua_createtable(L, 0, 4);
    lua_pushvalue(L, -3);
    lua_setfield(L, -2, "__index");
    lua_pushcfunction(L, reject_write);
    lua_setfield(L, -2, "__newindex");
    lua_pushvalue(L, mask);
    lua_setfield(L, -2, "__metatable");
    lua_pushlightuserdata(L, &contents_key);
    lua_pushvalue(L, -4);
    lua_rawset(L, -3);
    lua_setmetatable(L, -2);
    lua_replace(L, -2);
}

// Pushes the contents if the value is a proxy.
static bool push_contents(lua_State *L, int index) {
    if (!lua_getmetatable(L, index)) return false;
    lua_pushlightuserdata(L, &contents_key);
    lua_rawget(L, -2);
    lua_remove(L, -2);
    if (lua_istable(L, -1)) return true;
    lua_pop(L, 1);
    return false;
}

void kv_lua_check_writable(lua_State *L, int index) {
    if (push_contents(L, index)) reject_write(L);
}

static int write_directly(lua_State *L) {
    kv_lua_check_writable(L, 1);
    return call_original(L);
}

static int read_directly(lua_State *L) {
    if (push_contents(L, 1)) lua_replace(L, 1);
    return call_original(L);
}

// The original uses a private copy of `next`, which would find proxies empty.
static int pairs(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    lua_pushvalue(L, lua_upvalueindex(1));
    lua_pushvalue(L, 1);
    lua_pushnil(L);
    return 3;
}

void kv_lua_override(lua_State *L, const luaL_Reg *functions) {
    for (; functions->name != NULL; functions++) {
        lua_getfield(L, -1, functions->name);
        lua_pushcclosure(L, functions->func, 1);
        lua_setfield(L, -2, functions->name);
    }
}

static void open_libraries(lua_State *L) {
    static const luaL_Reg libraries[] = {
        {"_G", luaopen_base},          {"table", luaopen_table},          {"string", luaopen_string},
        {"math", luaopen_math},        {"bit", luaopen_bit},              {"redis", kv_lua_open_redis},
        {"cjson", kv_lua_open_json},   {"cmsgpack", kv_lua_open_msgpack}, {"struct", kv_lua_open_struct},
    };
    for (size_t index = 0; index < sizeof libraries / sizeof *libraries; index++) {
        lua_pushcfunction(L, libraries[index].func);
        lua_call(L, 0, 1);
        lua_setglobal(L, libraries[index].name);
    }
    kv_lua_restrict_libraries(L);
    kv_lua_replace_patterns(L);
    kv_lua_share_json(L);

    static const luaL_Reg direct_access[] = {
        {"rawset", write_directly}, {"setmetatable", write_directly}, {"rawget", read_directly},
        {"next", read_directly},    {NULL, NULL},
    };
    lua_pushvalue(L, LUA_GLOBALSINDEX);
    kv_lua_override(L, direct_access);
    lua_getglobal(L, "next");
    lua_pushcclosure(L, pairs, 1);
    lua_setglobal(L, "pairs");
    lua_pop(L, 1);
}

// Strings share a metatable, whose __index is the writable string library.
static void hide_string_metatable(lua_State *L, int mask) {
    lua_pushliteral(L, "");
    lua_getmetatable(L, -1);
    lua_getglobal(L, "string");
    kv_lua_wrap(L, "__index");
    make_readonly(L, mask);
    lua_setfield(L, -2, "__metatable");
    lua_pop(L, 2);
}

void kv_lua_open_globals(lua_State *L) {
    KVLuaSandbox *sandbox = sandbox_of(L);
    open_libraries(L);

    // An empty read-only table stands in for the metatables of the proxies.
    lua_pushboolean(L, false);
    lua_newtable(L);
    make_readonly(L, lua_gettop(L) - 1);
    int mask = lua_gettop(L);

    static const char *const names[] = {
        "coroutine", "table", "string", "math", "bit", "redis", "cjson", "cmsgpack", "struct", "_G",
    };
    for (size_t index = 0; index < sizeof names / sizeof *names; index++) {
        lua_getglobal(L, names[index]);
        make_readonly(L, mask);
        lua_setglobal(L, names[index]);
    }
    hide_string_metatable(L, mask);

    lua_pushvalue(L, LUA_GLOBALSINDEX);
    lua_pushcfunction(L, reject_unknown_global);
    kv_lua_wrap(L, "__index");
    lua_setmetatable(L, -2);
    sandbox->globals = luaL_ref(L, LUA_REGISTRYINDEX);
    lua_getglobal(L, "_G");
    lua_replace(L, LUA_GLOBALSINDEX);
}
#endif
