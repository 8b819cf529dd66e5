// The `struct` library, which converts between Lua values and C structures.
#ifdef KV_LUA
#include <limits.h>

#include "sandbox.h"

enum { MAXIMUM_INTEGER_SIZE = 32, NATIVE_ALIGNMENT = 8 };

typedef struct {
    lua_State *lua;
    const char *next;
    bool is_big_endian;
    size_t alignment;
    // The current field. A size of 0 means that the data determines it.
    char code;
    size_t size, padding;
} Format;

static Format begin(lua_State *L) {
    return (Format){L, luaL_checkstring(L, 1), __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__, .alignment = 1};
}

static size_t read_count(Format *format, size_t fallback) {
    if (*format->next < '0' || *format->next > '9') return fallback;
    size_t count = 0;
    for (; *format->next >= '0' && *format->next <= '9'; format->next++) {
        count = count * 10 + (size_t)(*format->next - '0');
        if (count > INT_MAX) luaL_error(format->lua, "integral size overflow");
    }
    return count;
}

// Advances to the next field, which would start at `offset` without padding. Returns false at the end.
static bool next_field(Format *format, size_t offset) {
    lua_State *L = format->lua;
    for (;;) {
        spend(sandbox_of(L), 16);
        switch (format->code = *format->next++) {
        case 0: return false;
        case ' ': continue;
        case '<':
        case '>': format->is_big_endian = format->code == '>'; continue;
        case '!':
            format->alignment = read_count(format, NATIVE_ALIGNMENT);
            if (__builtin_popcountl(format->alignment) == 1) continue;
            return luaL_error(L, "alignment %d is not a power of 2", (int)format->alignment);
        case 's': format->size = 0; break;
        case 'b': case 'B': case 'x': format->size = 1; break;
        case 'h': case 'H': format->size = 2; break;
        case 'f': format->size = 4; break;
        case 'l': case 'L': case 'T': case 'd': format->size = 8; break;
        case 'c': format->size = read_count(format, 1); break;
        case 'i': case 'I':
            format->size = read_count(format, 4);
            if (format->size <= MAXIMUM_INTEGER_SIZE) break;
            return luaL_error(L, "integral size %d is larger than limit of %d", (int)format->size,
                              MAXIMUM_INTEGER_SIZE);
        default: return luaL_argerror(L, 1, lua_pushfstring(L, "invalid format option '%c'", format->code));
        }
        size_t unit = format->size < format->alignment ? format->size : format->alignment;
        format->padding = unit == 0 || format->code == 'c' ? 0 : (unit - (offset & (unit - 1))) & (unit - 1);
        return true;
    }
}

// The significance of the field's byte at `index`: 0 for the lowest byte.
static size_t rank(const Format *format, size_t index) {
    return format->is_big_endian ? format->size - 1 - index : index;
}

static void pack_number(const Format *format, luaL_Buffer *output, double number) {
    union { float number; uint32_t bits; } narrow = {(float)number};
    union { double number; uint64_t bits; } wide = {number};
    uint64_t bits = (uint64_t)INT64_MIN;
    if (number >= -0x1p63 && number < 0x1p64) bits = number < 0 ? (uint64_t)(int64_t)number : (uint64_t)number;
    if (format->code == 'f') bits = narrow.bits;
    if (format->code == 'd') bits = wide.bits;
    for (size_t index = 0; index < format->size; index++) {
        luaL_addchar(output, rank(format, index) < 8 ? bits >> 8 * rank(format, index) : 0);
    }
}

static int pack(lua_State *L) {
    Format format = begin(L);
    // Keeps a missing argument from being confused with the pieces of the buffer.
    lua_pushnil(L);
    luaL_Buffer output;
    luaL_buffinit(L, &output);
    int argument = 2;
    for (size_t offset = 0; next_field(&format, offset); offset += format.padding + format.size) {
        for (size_t index = 0; index < format.padding; index++) luaL_addchar(&output, 0);
        if (format.code == 'x') {
            luaL_addchar(&output, 0);
        } else if (format.code == 'c' || format.code == 's') {
            size_t size;
            const char *text = luaL_checklstring(L, argument++, &size);
            luaL_argcheck(L, size >= format.size, argument, "string too short");
            // Lua strings have a terminator, which is part of an `s` field.
            if (format.size == 0) format.size = size + (format.code == 's');
            luaL_addlstring(&output, text, format.size);
        } else {
            pack_number(&format, &output, luaL_checknumber(L, argument++));
        }
    }
    luaL_pushresult(&output);
    return 1;
}

static double unpack_number(const Format *format, const char *bytes) {
    uint64_t bits = 0;
    for (size_t index = 0; index < format->size; index++) {
        if (rank(format, index) < 8) bits |= (uint64_t)(uint8_t)bytes[index] << 8 * rank(format, index);
    }
    if (format->code == 'f') return (union { uint32_t bits; float number; }){(uint32_t)bits}.number;
    if (format->code == 'd') return (union { uint64_t bits; double number; }){bits}.number;
    // Upper-case codes are unsigned.
    if (format->code < 'a' || format->size == 0) return (double)bits;
    size_t unused = format->size < 8 ? 64 - 8 * format->size : 0;
    return (double)((int64_t)(bits << unused) >> unused);
}

static int unpack(lua_State *L) {
    Format format = begin(L);
    size_t size;
    const char *data = luaL_checklstring(L, 2, &size);
    lua_Integer first = luaL_optinteger(L, 3, 1);
    luaL_argcheck(L, first > 0, 3, "offset must be 1 or greater");
    lua_settop(L, 2);
    size_t offset = (size_t)first - 1;
    for (; next_field(&format, offset); offset += format.size) {
        offset += format.padding;
        if (format.code == 'c' && format.size == 0) {
            // The previous value is the size, and is not returned.
            if (lua_gettop(L) == 2 || !lua_isnumber(L, -1)) return luaL_error(L, "format 'c0' needs a previous size");
            format.size = (size_t)lua_tointeger(L, -1);
            lua_pop(L, 1);
        }
        luaL_argcheck(L, offset <= size && format.size <= size - offset, 2, "data string too short");
        luaL_checkstack(L, 2, "too many results");
        if (format.code == 's') {
            format.size = strlen(data + offset) + 1;
            if (format.size > size - offset) return luaL_error(L, "unfinished string in data");
            lua_pushstring(L, data + offset);
        } else if (format.code == 'c') {
            lua_pushlstring(L, data + offset, format.size);
        } else if (format.code != 'x') {
            lua_pushnumber(L, unpack_number(&format, data + offset));
        }
    }
    lua_pushnumber(L, (lua_Number)offset + 1);
    return lua_gettop(L) - 2;
}

static int measure(lua_State *L) {
    Format format = begin(L);
    size_t offset = 0;
    for (; next_field(&format, offset); offset += format.padding + format.size) {
        luaL_argcheck(L, format.code != 's', 1, "option 's' has no fixed size");
        luaL_argcheck(L, format.code != 'c' || format.size > 0, 1, "option 'c0' has no fixed size");
    }
    lua_pushnumber(L, (lua_Number)offset);
    return 1;
}

int kv_lua_open_struct(lua_State *L) {
    static const luaL_Reg functions[] = {{"pack", pack}, {"unpack", unpack}, {"size", measure}, {NULL, NULL}};
    lua_newtable(L);
    luaL_register(L, NULL, functions);
    return 1;
}
#endif
