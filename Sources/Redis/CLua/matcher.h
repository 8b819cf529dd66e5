// Lua 5.1 patterns. Lua's own matcher can take exponential time without a check, and can overflow the C stack.
#ifndef KV_LUA_MATCHER_H
#define KV_LUA_MATCHER_H

#include "sandbox.h"

enum { CAPTURE_OPEN = -1, CAPTURE_POSITION = -2 };

typedef struct {
    lua_State *lua;
    KVLuaSandbox *sandbox;
    const char *start, *end;
    int capture_count;
    struct {
        const char *start;
        ptrdiff_t size;  // or one of the constants above
    } captures[LUA_MAXCAPTURES];
} Matcher;

// Returns the end of the match that starts at `position`, or NULL. The pattern ends at its first zero byte.
const char *kv_lua_match(Matcher *matcher, const char *position, const char *pattern);

#endif
