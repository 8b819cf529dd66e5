// Files that are compiled into the binary. SwiftPM's `embedInCode` generates Swift array literals, which are slow to
// compile. `#embed` is fast, and the compiler records each file as a dependency, so editing one triggers a rebuild.

#pragma once

#include <stddef.h>

/// An embedded file. The pointers are valid for the life of the process. `bytes` has no terminating NUL.
typedef struct {
    const char *_Nonnull name;
    const unsigned char *_Nonnull bytes;
    size_t count;
} kv_asset;

/// The web console's files: `index.html` first, then by name. Returns NULL if `index` is out of range.
const kv_asset *_Nullable kv_console_asset(size_t index);

/// The OpenAPI document of the HTTP API.
kv_asset kv_openapi_document(void);

/// The JSON Schema of the configuration file.
kv_asset kv_configuration_schema(void);
