// The `cmsgpack` library: MessagePack without the binary and extension types, as in Redis.
#ifdef KV_LUA
#include <math.h>

#include "sandbox.h"

// Tables below PACK_DEPTH are packed as nil, which also ends cycles.
enum { PACK_DEPTH = 16, UNPACK_DEPTH = 1000 };

// MARK: Packing

// The bytes are in a userdata at a fixed stack index. A luaL_Buffer would need the top of the stack.
typedef struct {
    lua_State *lua;
    int index;
    char *bytes;
    size_t size, capacity;
} Output;

static void append(Output *output, const void *bytes, size_t size) {
    spend(sandbox_of(output->lua), size + 16);
    if (size > output->capacity - output->size) {
        output->capacity += output->capacity / 2 + size;
        output->bytes = memcpy(lua_newuserdata(output->lua, output->capacity), output->bytes, output->size);
        lua_replace(output->lua, output->index);
    }
    memcpy(output->bytes + output->size, bytes, size);
    output->size += size;
}

// Appends a tag and a big-endian number of `width` bytes.
static void append_tagged(Output *output, unsigned tag, uint64_t number, int width) {
    uint8_t bytes[9] = {(uint8_t)tag};
    for (int index = width; index > 0; index--, number >>= 8) bytes[index] = (uint8_t)number;
    append(output, bytes, (size_t)width + 1);
}

// `wide_tag` precedes a 16-bit count, and the next tag a 32-bit count.
static void append_count(Output *output, size_t count, unsigned short_tag, size_t short_limit, unsigned wide_tag) {
    if (count < short_limit) return append_tagged(output, short_tag | (unsigned)count, 0, 0);
    append_tagged(output, wide_tag + (count > UINT16_MAX), count, count > UINT16_MAX ? 4 : 2);
}

static void pack_number(Output *output, double number) {
    if (number == floor(number) && number >= -0x1p63 && number < 0x1p63) {
        int64_t integer = (int64_t)number;
        if (integer >= -32 && integer < 128) return append_tagged(output, (uint8_t)integer, 0, 0);
        uint64_t magnitude = integer < 0 ? ~(uint64_t)integer << 1 : (uint64_t)integer;
        unsigned order = (magnitude > UINT8_MAX) + (magnitude > UINT16_MAX) + (magnitude > UINT32_MAX);
        return append_tagged(output, (integer < 0 ? 0xD0 : 0xCC) + order, (uint64_t)integer, 1 << order);
    }
    union { float number; uint32_t bits; } narrow = {(float)number};
    union { double number; uint64_t bits; } wide = {number};
    if (narrow.number == number) return append_tagged(output, 0xCA, narrow.bits, 4);
    append_tagged(output, 0xCB, wide.bits, 8);
}

static void pack_string(Output *output, const char *text, size_t size) {
    if (size >= 32 && size <= UINT8_MAX) {
        append_tagged(output, 0xD9, size, 1);
    } else {
        append_count(output, size, 0xA0, 32, 0xDA);
    }
    append(output, text, size);
}

static void pack_value(Output *output, int depth);

// A table is an array if its keys are 1 to n.
static void pack_table(Output *output, int depth) {
    lua_State *L = output->lua;
    luaL_checkstack(L, 4, "too many nested tables");
    size_t count = 0;
    lua_Number highest = 0;
    for (lua_pushnil(L); next_entry(L); lua_pop(L, 1), count++) {
        lua_Number key = lua_type(L, -2) == LUA_TNUMBER ? lua_tonumber(L, -2) : 0;
        highest = fmax(highest, key >= 1 && key == floor(key) ? key : INFINITY);
    }
    if (highest == count) {
        append_count(output, count, 0x90, 16, 0xDC);
        for (size_t index = 1; index <= count; index++) {
            lua_rawgeti(L, -1, (int)index);
            pack_value(output, depth + 1);
        }
        return;
    }
    append_count(output, count, 0x80, 16, 0xDE);
    for (lua_pushnil(L); next_entry(L);) {
        lua_pushvalue(L, -2);
        pack_value(output, depth + 1);
        pack_value(output, depth + 1);
    }
}

// Pops a value and appends it.
static void pack_value(Output *output, int depth) {
    lua_State *L = output->lua;
    switch (depth == PACK_DEPTH && lua_istable(L, -1) ? LUA_TNIL : lua_type(L, -1)) {
    case LUA_TBOOLEAN: append_tagged(output, lua_toboolean(L, -1) ? 0xC3 : 0xC2, 0, 0); break;
    case LUA_TNUMBER: pack_number(output, lua_tonumber(L, -1)); break;
    case LUA_TSTRING: pack_string(output, lua_tostring(L, -1), lua_objlen(L, -1)); break;
    case LUA_TTABLE: pack_table(output, depth); break;
    default: append_tagged(output, 0xC0, 0, 0);
    }
    lua_pop(L, 1);
}

static int pack(lua_State *L) {
    int count = lua_gettop(L);
    luaL_argcheck(L, count > 0, 0, "MessagePack pack needs input.");
    Output output = {L, count + 1, lua_newuserdata(L, 128), 0, 128};
    for (int index = 1; index <= count; index++) {
        lua_pushvalue(L, index);
        pack_value(&output, 0);
    }
    lua_pushlstring(L, output.bytes, output.size);
    return 1;
}

// MARK: Unpacking

typedef struct {
    lua_State *lua;
    const uint8_t *next, *end;
} Input;

static const uint8_t *consume(Input *input, uint64_t size) {
    if (size > (uint64_t)(input->end - input->next)) luaL_error(input->lua, "Missing bytes in input.");
    spend(sandbox_of(input->lua), size + 16);
    input->next += size;
    return input->next - size;
}

static uint64_t read_number(Input *input, int width) {
    const uint8_t *bytes = consume(input, (uint64_t)width);
    uint64_t number = 0;
    for (int index = 0; index < width; index++) number = number << 8 | bytes[index];
    return number;
}

static void unpack_string(Input *input, uint64_t size) {
    lua_pushlstring(input->lua, (const char *)consume(input, size), size);
}

static void unpack_value(Input *input, int depth);

static void unpack_table(Input *input, uint64_t count, bool is_map, int depth) {
    if (depth == UNPACK_DEPTH) luaL_error(input->lua, "Input has more than %d nested tables.", UNPACK_DEPTH);
    lua_newtable(input->lua);
    for (uint64_t index = 1; index <= count; index++) {
        if (is_map) {
            unpack_value(input, depth + 1);
        } else {
            lua_pushnumber(input->lua, (lua_Number)index);
        }
        unpack_value(input, depth + 1);
        lua_rawset(input->lua, -3);
    }
}

static void unpack_value(Input *input, int depth) {
    lua_State *L = input->lua;
    luaL_checkstack(L, 3, "too many return values at once; use unpack_one or unpack_limit instead.");
    int tag = (int)read_number(input, 1), width = 1 << (tag & 3);
    if (tag < 0x80 || tag >= 0xE0) return lua_pushinteger(L, (int8_t)tag);
    if (tag < 0xA0) return unpack_table(input, tag & 0x0F, tag < 0x90, depth);
    if (tag < 0xC0) return unpack_string(input, tag & 0x1F);
    switch (tag) {
    case 0xC0: return lua_pushnil(L);
    case 0xC2 ... 0xC3: return lua_pushboolean(L, tag == 0xC3);
    case 0xCA: {
        union { uint32_t bits; float number; } narrow = {(uint32_t)read_number(input, 4)};
        return lua_pushnumber(L, narrow.number);
    }
    case 0xCB: {
        union { uint64_t bits; double number; } wide = {read_number(input, 8)};
        return lua_pushnumber(L, wide.number);
    }
    case 0xCC ... 0xCF: return lua_pushnumber(L, (lua_Number)read_number(input, width));
    case 0xD0 ... 0xD3: {
        int unused = 64 - 8 * width;
        return lua_pushnumber(L, (lua_Number)((int64_t)(read_number(input, width) << unused) >> unused));
    }
    case 0xD9 ... 0xDB: return unpack_string(input, read_number(input, width / 2));
    case 0xDC ... 0xDF: return unpack_table(input, read_number(input, tag & 1 ? 4 : 2), tag >= 0xDE, depth);
    default: luaL_error(L, "Bad data format in input.");
    }
}

// Returns the offset of the next value, or -1 at the end, and at most `limit` values. Without a limit and an offset,
// it returns only the values, and all of them.
static int unpack_values(lua_State *L, int limit, int offset) {
    size_t size;
    const uint8_t *bytes = (const uint8_t *)luaL_checklstring(L, 1, &size);
    if (offset < 0 || limit < 0) {
        return luaL_error(L, "Invalid request to unpack with offset of %d and limit of %d.", offset, limit);
    }
    if ((size_t)offset > size) return luaL_error(L, "Start offset %d greater than input length %d.", offset, (int)size);
    lua_settop(L, 1);
    bool wants_all = limit == 0 && offset == 0;
    Input input = {L, bytes + offset, bytes + size};
    int count = 0;
    for (; input.next < input.end && (wants_all || count < limit); count++) unpack_value(&input, 0);
    if (wants_all) return count;
    lua_pushinteger(L, input.next < input.end ? input.next - bytes : -1);
    lua_insert(L, 2);
    return count + 1;
}

static int unpack(lua_State *L) { return unpack_values(L, 0, 0); }
static int unpack_one(lua_State *L) { return unpack_values(L, 1, luaL_optint(L, 2, 0)); }
static int unpack_limit(lua_State *L) { return unpack_values(L, luaL_checkint(L, 2), luaL_optint(L, 3, 0)); }

int kv_lua_open_msgpack(lua_State *L) {
    static const luaL_Reg functions[] = {
        {"pack", pack}, {"unpack", unpack}, {"unpack_one", unpack_one}, {"unpack_limit", unpack_limit}, {NULL, NULL},
    };
    lua_newtable(L);
    luaL_register(L, NULL, functions);
    return 1;
}
#endif
