// SwiftPM caches the evaluated manifest, so its Context.gitInformation goes stale at the next commit. This file reads the
// reflog at compile time instead. The compiler records it as a dependency, so a commit or checkout recompiles only this
// file. It is C++ so that constant evaluation can extract the hash: no other part of the reflog reaches the binary.
#include "commit.h"

#define REFLOG "../../../.git/logs/HEAD"

#if !defined(KV_COMMIT) && defined(__has_embed)
// A longer reflog could exceed the compiler's limit on constant evaluation.
#if __has_embed(REFLOG clang::offset(900000)) == __STDC_EMBED_EMPTY__
#define HAS_REFLOG
#endif
#endif

#if defined(KV_COMMIT)

const char *kv_commit(void) { return KV_COMMIT; }

#elif defined(HAS_REFLOG)

#pragma clang diagnostic ignored "-Wc23-extensions"

namespace {

struct Hash {
    char text[41];
};

constexpr unsigned char reflog[] = {
#embed REFLOG if_empty('\n')
};

/// Each line has the form "OLD NEW author time message". The last NEW is the current commit.
constexpr Hash head() {
    const int end = sizeof reflog - 1;
    int position = end;
    while (position > 0 && reflog[position - 1] != '\n') position--;
    while (position < end && reflog[position] != ' ') position++;
    Hash hash = {};
    if (position + 40 >= end) return hash;
    for (int index = 0; index < 40; index++) hash.text[index] = static_cast<char>(reflog[position + 1 + index]);
    return hash;
}

constexpr Hash commit = head();

}  // namespace

const char *kv_commit(void) { return commit.text; }

#else

const char *kv_commit(void) { return ""; }

#endif
