// string.find, match, gmatch and gsub on top of the bounded matcher.
#ifdef KV_LUA
#define _GNU_SOURCE  // memmem, which takes linear time
#include "matcher.h"

static void begin(Matcher *matcher, lua_State *L, int subject) {
    size_t size;
    matcher->lua = L;
    matcher->sandbox = sandbox_of(L);
    matcher->start = luaL_checklstring(L, subject, &size);
    matcher->end = matcher->start + size;
}

// The whole match, from `start` to `end`, is the first capture of a pattern that has none.
static void push_capture(Matcher *matcher, int index, const char *start, const char *end) {
    lua_State *L = matcher->lua;
    ptrdiff_t size = end - start;
    if (index < matcher->capture_count) {
        start = matcher->captures[index].start;
        size = matcher->captures[index].size;
    } else if (index > 0) {
        luaL_error(L, "invalid capture index");
    }
    if (size == CAPTURE_OPEN) luaL_error(L, "unfinished capture");
    if (size == CAPTURE_POSITION) {
        lua_pushinteger(L, start - matcher->start + 1);
    } else {
        spend(matcher->sandbox, (size_t)size + 64);
        lua_pushlstring(L, start, (size_t)size);
    }
}

static int push_captures(Matcher *matcher, const char *start, const char *end) {
    int count = matcher->capture_count > 0 ? matcher->capture_count : 1;
    luaL_checkstack(matcher->lua, count, "too many captures");
    for (int index = 0; index < count; index++) push_capture(matcher, index, start, end);
    return count;
}

static int search(lua_State *L, bool wants_positions) {
    Matcher matcher;
    begin(&matcher, L, 1);
    size_t pattern_size;
    const char *pattern = luaL_checklstring(L, 2, &pattern_size), *end = NULL;
    ptrdiff_t size = matcher.end - matcher.start, first = luaL_optinteger(L, 3, 1);
    if (first < 0) first += size + 1;
    const char *start = matcher.start + (first < 1 ? 0 : first > size ? size : first - 1);

    if (wants_positions && (lua_toboolean(L, 4) || strpbrk(pattern, "^$*+?.([%-") == NULL)) {
        matcher.capture_count = 0;
        start = memmem(start, (size_t)(matcher.end - start), pattern, pattern_size);
        if (start != NULL) end = start + pattern_size;
    } else {
        bool is_anchored = pattern[0] == '^';
        while (!(end = kv_lua_match(&matcher, start, pattern + is_anchored)) && !is_anchored && start < matcher.end) {
            start++;
        }
    }
    if (end == NULL) {
        lua_pushnil(L);
        return 1;
    }
    if (!wants_positions) return push_captures(&matcher, start, end);
    lua_pushinteger(L, start - matcher.start + 1);
    lua_pushinteger(L, end - matcher.start);
    return 2 + (matcher.capture_count > 0 ? push_captures(&matcher, start, end) : 0);
}

static int find(lua_State *L) { return search(L, true); }
static int match(lua_State *L) { return search(L, false); }

// The upvalues are the subject, the pattern and the offset of the next attempt.
static int next_match(lua_State *L) {
    Matcher matcher;
    begin(&matcher, L, lua_upvalueindex(1));
    const char *pattern = lua_tostring(L, lua_upvalueindex(2));
    for (ptrdiff_t offset = lua_tointeger(L, lua_upvalueindex(3)); offset <= matcher.end - matcher.start; offset++) {
        const char *start = matcher.start + offset, *end = kv_lua_match(&matcher, start, pattern);
        if (end == NULL) continue;
        lua_pushinteger(L, end - matcher.start + (end == start));
        lua_replace(L, lua_upvalueindex(3));
        return push_captures(&matcher, start, end);
    }
    return 0;
}

static int match_all(lua_State *L) {
    luaL_checkstring(L, 1);
    luaL_checkstring(L, 2);
    lua_settop(L, 2);
    lua_pushinteger(L, 0);
    lua_pushcclosure(L, next_match, 3);
    return 1;
}

enum { REPLACEMENT = 3 };

static void add_template(Matcher *matcher, luaL_Buffer *result, const char *start, const char *end) {
    size_t size;
    const char *template = lua_tolstring(matcher->lua, REPLACEMENT, &size);
    spend(matcher->sandbox, size);
    for (size_t index = 0; index < size; index++) {
        bool is_escaped = template[index] == '%';
        // After a final percent sign, this is the string's terminator, as in Lua 5.1.
        char byte = template[index += is_escaped];
        if (!is_escaped || byte < '0' || byte > '9') {
            luaL_addchar(result, byte);
        } else if (byte == '0') {
            luaL_addlstring(result, start, (size_t)(end - start));
        } else {
            push_capture(matcher, byte - '1', start, end);
            luaL_addvalue(result);
        }
    }
}

static void add_replacement(Matcher *matcher, luaL_Buffer *result, const char *start, const char *end) {
    lua_State *L = matcher->lua;
    if (lua_isstring(L, REPLACEMENT)) return add_template(matcher, result, start, end);
    if (lua_istable(L, REPLACEMENT)) {
        push_capture(matcher, 0, start, end);
        lua_gettable(L, REPLACEMENT);
    } else {
        lua_pushvalue(L, REPLACEMENT);
        lua_call(L, push_captures(matcher, start, end), 1);
    }
    if (!lua_toboolean(L, -1)) {
        lua_pop(L, 1);
        lua_pushlstring(L, start, (size_t)(end - start));
    }
    if (!lua_isstring(L, -1)) luaL_error(L, "invalid replacement value (a %s)", luaL_typename(L, -1));
    luaL_addvalue(result);
}

static int substitute(lua_State *L) {
    Matcher matcher;
    begin(&matcher, L, 1);
    const char *pattern = luaL_checkstring(L, 2), *position = matcher.start;
    lua_Integer count = 0, limit = luaL_optinteger(L, 4, matcher.end - matcher.start + 1);
    bool is_valid = lua_isstring(L, REPLACEMENT) || lua_istable(L, REPLACEMENT) || lua_isfunction(L, REPLACEMENT);
    luaL_argcheck(L, is_valid, REPLACEMENT, "string/function/table expected");
    bool is_anchored = pattern[0] == '^';
    luaL_Buffer result;
    luaL_buffinit(L, &result);
    while (count < limit) {
        const char *end = kv_lua_match(&matcher, position, pattern + is_anchored);
        if (end != NULL) {
            count++;
            add_replacement(&matcher, &result, position, end);
        }
        if (end != NULL && end > position) {
            position = end;
        } else if (position < matcher.end) {
            luaL_addchar(&result, *position++);
        } else {
            break;
        }
        if (is_anchored) break;
    }
    luaL_addlstring(&result, position, (size_t)(matcher.end - position));
    luaL_pushresult(&result);
    lua_pushinteger(L, count);
    return 2;
}

void kv_lua_replace_patterns(lua_State *L) {
    static const luaL_Reg functions[] = {
        {"find", find}, {"match", match}, {"gmatch", match_all}, {"gfind", match_all}, {"gsub", substitute},
        {NULL, NULL},
    };
    lua_getglobal(L, "string");
    luaL_register(L, NULL, functions);
    lua_pop(L, 1);
}
#endif
