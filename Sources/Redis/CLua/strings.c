// Interns long strings under a hash of all their bytes.
//
// Lua 5.1 hashes at most 32 bytes of a string. Values that differ only in between, such as JSON jobs with a counter,
// share one chain, so a script that reads 50,000 of them takes quadratic time. The library has no hook for this. The
// linker therefore sends its calls of luaS_newlstr here (--wrap in Package.swift).
#ifdef KV_LUA
#include "sandbox.h"

_Static_assert(LUA_VERSION_NUM == 501, "the structures below are those of Lua 5.1");

// The leading fields of Lua's private structures, from lobject.h and lstate.h.
typedef struct String {
    struct String *next;
    unsigned char type, color, keyword;
    unsigned int hash;
    size_t size;
    _Alignas(LUAI_USER_ALIGNMENT_T) char text[];
} String;

typedef struct {
    String **chains;
    LUAI_UINT32 count;
    int chain_count;
    lua_Alloc allocate;
    void *allocator;
    unsigned char living_white;
} Heap;

typedef struct {
    void *next;
    unsigned char type, color, status;
    void *top, *base;
    Heap *heap;
} Thread;

enum { SHORTEST_SAMPLED = 32, LONGEST_BY_BYTE = 1024, WHITES = 3 };

String *__real_luaS_newlstr(lua_State *L, const char *text, size_t size);

// The first bytes use Lua's function without the sampling, as in Redis 7, so that `pairs` visits keys in the same
// order. The rest goes by words, because one instruction can hash megabytes before the time limit is checked.
static unsigned int hash_of(const char *text, size_t size) {
    uint64_t seed = size;
    for (uint64_t word; size > LONGEST_BY_BYTE; size -= sizeof word) {
        memcpy(&word, text + size - sizeof word, sizeof word);
        seed = (seed ^ word) * 0x9e3779b97f4a7c15;
        seed ^= seed >> 32;
    }
    unsigned int hash = (unsigned int)seed;
    while (size > 0) hash ^= hash * 32 + hash / 4 + (unsigned char)text[--size];
    return hash;
}

static String **chain_of(Heap *heap, unsigned int hash) { return &heap->chains[hash & (heap->chain_count - 1)]; }

// A new string has the living color, so a sweep in progress may visit it twice or not at all.
static void move(Heap *heap, String *string, unsigned int hash) {
    String **link = chain_of(heap, string->hash);
    while (*link != string) link = &(*link)->next;
    *link = string->next;
    link = chain_of(heap, hash);
    string->hash = hash;
    string->next = *link;
    *link = string;
}

String *__wrap_luaS_newlstr(lua_State *L, const char *text, size_t size) {
    if (size < SHORTEST_SAMPLED) return __real_luaS_newlstr(L, text, size);
    Heap *heap = ((Thread *)L)->heap;
    unsigned int hash = hash_of(text, size);
    for (String *known = *chain_of(heap, hash); known != NULL; known = known->next) {
        if (known->hash != hash || known->size != size || memcmp(known->text, text, size) != 0) continue;
        // Garbage that has not been swept yet is in use again.
        if (known->color & WHITES & ~heap->living_white) known->color ^= WHITES;
        return known;
    }
    String *created = __real_luaS_newlstr(L, text, size);
    move(heap, created, hash);
    return created;
}
#endif
