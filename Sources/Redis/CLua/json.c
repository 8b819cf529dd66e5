// The packaged cjson library, behind checks of its input.
//
// cjson keeps its buffers outside Lua's heap, and cannot be interrupted without leaking them. The size of each job is
// therefore estimated before it starts.
#ifdef KV_LUA
#include <math.h>

#include "sandbox.h"

int luaopen_cjson(lua_State *L);

enum { MAXIMUM_DEPTH = 1000, GRACE_NANOSECONDS = 500 * 1000 * 1000 };
// The upvalues of the wrappers.
enum { ORIGINAL = 1, SPARSE_SETTINGS };

static const char shared_library[] = "kv.cjson";

// Like lua_call, but exceeding a limit stops the script only after the call, or at the time `until`.
static void call_without_failing(lua_State *L, int arguments, uint64_t until) {
    KVLuaSandbox *sandbox = sandbox_of(L);
    sandbox->allocate_until = until;
    int status = lua_pcall(L, arguments, LUA_MULTRET, 0);
    sandbox->allocate_until = 0;
    kv_lua_check(sandbox);
    if (status != 0) luaL_error(L, "%s", lua_tostring(L, -1));
}

static int forward(lua_State *L, uint64_t until) {
    lua_pushvalue(L, lua_upvalueindex(ORIGINAL));
    lua_insert(L, 1);
    call_without_failing(L, lua_gettop(L) - 1, until);
    return lua_gettop(L);
}

typedef struct {
    KVLuaSandbox *sandbox;
    // An array is padded with nulls if its length is at most `safe`, or at most `ratio` times its elements.
    lua_Number ratio, safe;
    size_t size;
} Estimate;

static void add(Estimate *estimate, size_t size) {
    estimate->size += size;
    require_memory(estimate->sandbox, estimate->size);
    spend(estimate->sandbox, size);
}

static size_t encoded_size(const unsigned char *text, size_t size) {
    size_t total = size + 3;
    for (size_t index = 0; index < size; index++) {
        if (text[index] < ' ' || text[index] == 0x7F) total += 5;
    }
    return total;
}

// Pops a value and adds the approximate size of its JSON text.
static void measure(lua_State *L, Estimate *estimate, int depth) {
    bool is_string = lua_type(L, -1) == LUA_TSTRING;
    add(estimate, is_string ? encoded_size((const unsigned char *)lua_tostring(L, -1), lua_objlen(L, -1)) : 16);
    if (lua_istable(L, -1)) {
        if (depth > MAXIMUM_DEPTH) luaL_error(L, "Cannot serialise, excessive nesting (%d)", depth);
        luaL_checkstack(L, 3, "too many nested tables");
        lua_Number count = 0, length = 0;
        bool is_array = true;
        for (lua_pushnil(L); next_entry(L); count++) {
            measure(L, estimate, depth + 1);
            lua_Number key = lua_type(L, -1) == LUA_TNUMBER ? lua_tonumber(L, -1) : 0;
            if (key >= 1 && key == floor(key)) {
                length = fmax(length, fmin(key, INT32_MAX));
            } else {
                is_array = false;
                lua_pushvalue(L, -1);
                measure(L, estimate, depth + 1);
            }
        }
        bool is_padded = estimate->ratio == 0 || length <= estimate->safe || length <= count * estimate->ratio;
        if (is_array && is_padded) add(estimate, (size_t)fmax(0, length - count) * strlen("null,"));
    }
    lua_pop(L, 1);
}

static int encode(lua_State *L) {
    luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
    lua_pushvalue(L, lua_upvalueindex(SPARSE_SETTINGS));
    lua_call(L, 0, 3);
    Estimate estimate = {sandbox_of(L), lua_tonumber(L, -2), lua_tonumber(L, -1), 0};
    lua_settop(L, 1);
    lua_pushvalue(L, 1);
    measure(L, &estimate, 1);
    return forward(L, UINT64_MAX);
}

static int decode(lua_State *L) {
    // The sizes of a table, an array element and a hash entry in Lua's heap.
    enum { TABLE = 64, ELEMENT = 16, ENTRY = 40 };
    luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
    size_t size;
    const char *text = luaL_checklstring(L, 1, &size);
    size_t estimate = size;
    bool is_quoted = false;
    for (size_t index = 0; index < size; index++) {
        char byte = text[index];
        if (byte == '\\') index++;
        if (byte == '"') is_quoted = !is_quoted;
        if (is_quoted) continue;
        estimate += byte == '[' || byte == '{' ? TABLE : byte == ',' ? ELEMENT : byte == ':' ? ENTRY : 0;
    }
    require_memory(sandbox_of(L), estimate);
    // Strings whose hashes collide make decoding quadratic. Leaking one buffer is better than blocking the database.
    return forward(L, sandbox_of(L)->deadline + GRACE_NANOSECONDS);
}

static int configure(lua_State *L) {
    sandbox_of(L)->has_configured_json = true;
    return forward(L, UINT64_MAX);
}

// Has no effect, because a buffer that is kept would not count towards the memory limit.
static int keep_buffer(lua_State *L) {
    lua_pushboolean(L, false);
    return 1;
}

int kv_lua_open_json(lua_State *L) {
    static const luaL_Reg wrappers[] = {
        {"decode", decode},
        {"decode_invalid_numbers", configure},
        {"decode_max_depth", configure},
        {"encode_invalid_numbers", configure},
        {"encode_keep_buffer", keep_buffer},
        {"encode_max_depth", configure},
        {"encode_number_precision", configure},
        {"encode_sparse_array", configure},
        {"new", kv_lua_open_json},
        {NULL, NULL},
    };
    // The finalizer of a half-built instance would free an uninitialized buffer.
    lua_pushcfunction(L, luaopen_cjson);
    call_without_failing(L, 0, UINT64_MAX);
    lua_getfield(L, -1, "encode");
    lua_getfield(L, -2, "encode_sparse_array");
    lua_pushcclosure(L, encode, 2);
    lua_setfield(L, -2, "encode");
    lua_getfield(L, -1, "encode_keep_buffer");
    lua_pushboolean(L, false);
    lua_call(L, 1, 0);
    kv_lua_override(L, wrappers);
    return 1;
}

void kv_lua_share_json(lua_State *L) {
    lua_getglobal(L, "cjson");
    lua_setfield(L, LUA_REGISTRYINDEX, shared_library);
}

void kv_lua_reset_json(lua_State *L) {
    lua_getfield(L, LUA_REGISTRYINDEX, shared_library);
    kv_lua_open_json(L);
    for (lua_pushnil(L); next_entry(L);) {
        lua_pushvalue(L, -2);
        lua_insert(L, -2);
        lua_rawset(L, -5);
    }
    lua_pop(L, 2);
    sandbox_of(L)->has_configured_json = false;
}
#endif
