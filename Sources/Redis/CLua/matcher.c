// A backtracking matcher that observes the time limit.
#ifdef KV_LUA
#include "matcher.h"

#include <ctype.h>

// Each capture and each quantifier that has a choice uses one level.
enum { MAXIMUM_DEPTH = 1000 };

static bool is_in_class(unsigned char byte, unsigned char name) {
    bool is_member;
    switch (tolower(name)) {
    case 'a': is_member = isalpha(byte); break;
    case 'c': is_member = iscntrl(byte); break;
    case 'd': is_member = isdigit(byte); break;
    case 'l': is_member = islower(byte); break;
    case 'p': is_member = ispunct(byte); break;
    case 's': is_member = isspace(byte); break;
    case 'u': is_member = isupper(byte); break;
    case 'w': is_member = isalnum(byte); break;
    case 'x': is_member = isxdigit(byte); break;
    case 'z': is_member = byte == 0; break;
    default: return byte == name;
    }
    return isupper(name) ? !is_member : is_member;
}

// `set` is the opening bracket, and `end` follows the closing one.
static bool is_in_set(unsigned char byte, const char *set, const char *end) {
    bool is_negated = set[1] == '^';
    const unsigned char *item = (const unsigned char *)set + 1 + is_negated, *last = (const unsigned char *)end - 1;
    while (item < last) {
        int width = item[0] == '%' ? 2 : item[1] == '-' && item + 2 < last ? 3 : 1;
        if (width == 2 ? is_in_class(byte, item[1]) : item[0] <= byte && byte <= item[width - 1]) return !is_negated;
        item += width;
    }
    return is_negated;
}

// Returns the end of an item that matches one byte.
static const char *skip_item(Matcher *matcher, const char *item) {
    if (item[0] == '%' && item[1] == 0) luaL_error(matcher->lua, "malformed pattern (ends with '%%')");
    if (item[0] != '[') return item + (item[0] == '%' ? 2 : 1);
    const char *next = item + (item[1] == '^' ? 2 : 1);
    do {
        if (next[0] == 0) luaL_error(matcher->lua, "malformed pattern (missing ']')");
        next += next[0] == '%' && next[1] != 0 ? 2 : 1;
    } while (next[0] != ']');
    spend(matcher->sandbox, (size_t)(next - item));
    return next + 1;
}

static bool accepts(Matcher *matcher, const char *position, const char *item, const char *end) {
    spend(matcher->sandbox, (size_t)(end - item));
    if (position >= matcher->end) return false;
    switch (item[0]) {
    case '.': return true;
    case '%': return is_in_class((unsigned char)*position, (unsigned char)item[1]);
    case '[': return is_in_set((unsigned char)*position, item, end);
    default: return *position == item[0];
    }
}

static const char *match_balanced(Matcher *matcher, const char *position, const char *pair) {
    if (pair[0] == 0 || pair[1] == 0) luaL_error(matcher->lua, "unbalanced pattern");
    if (position >= matcher->end || *position != pair[0]) return NULL;
    for (size_t open = 1; ++position < matcher->end;) {
        spend(matcher->sandbox, 1);
        if (*position == pair[1]) {
            if (--open == 0) return position + 1;
        } else if (*position == pair[0]) {
            open++;
        }
    }
    return NULL;
}

static const char *match_reference(Matcher *matcher, const char *position, int index) {
    if (index < 0 || index >= matcher->capture_count || matcher->captures[index].size == CAPTURE_OPEN) {
        luaL_error(matcher->lua, "invalid capture index");
    }
    ptrdiff_t size = matcher->captures[index].size;
    if (size < 0 || size > matcher->end - position) return NULL;
    spend(matcher->sandbox, (size_t)size);
    return memcmp(matcher->captures[index].start, position, (size_t)size) == 0 ? position + size : NULL;
}

// Matches %b, %f or a back reference, and advances the pattern.
static const char *match_escape(Matcher *matcher, const char *position, const char **pattern) {
    char name = (*pattern)[1];
    const char *operand = *pattern += 2;
    if (name == 'b') {
        position = match_balanced(matcher, position, operand);
        *pattern += 2;
        return position;
    }
    if (name != 'f') return match_reference(matcher, position, name - '1');
    if (*operand != '[') luaL_error(matcher->lua, "missing '[' after '%%f' in pattern");
    *pattern = skip_item(matcher, operand);
    unsigned char before = position > matcher->start ? (unsigned char)position[-1] : 0;
    unsigned char after = position < matcher->end ? (unsigned char)position[0] : 0;
    return !is_in_set(before, operand, *pattern) && is_in_set(after, operand, *pattern) ? position : NULL;
}

static const char *match(Matcher *matcher, const char *position, const char *pattern, int depth);

static const char *open_capture(Matcher *matcher, const char *position, const char *pattern, int depth) {
    if (matcher->capture_count == LUA_MAXCAPTURES) luaL_error(matcher->lua, "too many captures");
    bool is_position = pattern[1] == ')';
    matcher->captures[matcher->capture_count].start = position;
    matcher->captures[matcher->capture_count++].size = is_position ? CAPTURE_POSITION : CAPTURE_OPEN;
    const char *end = match(matcher, position, pattern + 1 + is_position, depth + 1);
    if (end == NULL) matcher->capture_count--;
    return end;
}

static const char *close_capture(Matcher *matcher, const char *position, const char *pattern, int depth) {
    int index = matcher->capture_count - 1;
    while (index >= 0 && matcher->captures[index].size != CAPTURE_OPEN) index--;
    if (index < 0) luaL_error(matcher->lua, "invalid pattern capture");
    matcher->captures[index].size = position - matcher->captures[index].start;
    const char *end = match(matcher, position, pattern + 1, depth + 1);
    if (end == NULL) matcher->captures[index].size = CAPTURE_OPEN;
    return end;
}

// Matches an item with a quantifier, and the rest of the pattern.
static const char *match_repeated(Matcher *matcher, const char *position, const char *item, const char *quantifier,
                                  int depth) {
    if (*quantifier == '-') {
        for (;; position++) {
            const char *end = match(matcher, position, quantifier + 1, depth + 1);
            if (end != NULL || !accepts(matcher, position, item, quantifier)) return end;
        }
    }
    ptrdiff_t count = 0, least = *quantifier == '+', most = *quantifier == '?' ? 1 : PTRDIFF_MAX;
    while (count < most && accepts(matcher, position + count, item, quantifier)) count++;
    for (; count >= least; count--) {
        const char *end = match(matcher, position + count, quantifier + 1, depth + 1);
        if (end != NULL) return end;
    }
    return NULL;
}

static const char *match(Matcher *matcher, const char *position, const char *pattern, int depth) {
    if (depth > MAXIMUM_DEPTH) luaL_error(matcher->lua, "pattern too complex");
    while (position != NULL && pattern[0] != 0) {
        spend(matcher->sandbox, 4);
        if (pattern[0] == '(') return open_capture(matcher, position, pattern, depth);
        if (pattern[0] == ')') return close_capture(matcher, position, pattern, depth);
        if (pattern[0] == '$' && pattern[1] == 0) return position == matcher->end ? position : NULL;
        if (pattern[0] == '%' && (pattern[1] == 'b' || pattern[1] == 'f' || isdigit((unsigned char)pattern[1]))) {
            position = match_escape(matcher, position, &pattern);
            continue;
        }
        const char *next = skip_item(matcher, pattern);
        bool is_accepted = accepts(matcher, position, pattern, next);
        bool is_optional = *next == '?' || *next == '*' || *next == '-';
        if (is_accepted && (is_optional || *next == '+')) {
            return match_repeated(matcher, position, pattern, next, depth);
        }
        if (!is_accepted && !is_optional) return NULL;
        position += is_accepted;
        pattern = next + is_optional;
    }
    return position;
}

const char *kv_lua_match(Matcher *matcher, const char *position, const char *pattern) {
    matcher->capture_count = 0;
    return match(matcher, position, pattern, 0);
}
#endif
