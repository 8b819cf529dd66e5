#include "CAssets.h"

// A package can select the C standard only for all of its targets together.
#pragma clang diagnostic ignored "-Wc23-extensions"

static const unsigned char openapi[] = {
#embed "../../Network/HTTP/Assets/openapi.json"
};
static const unsigned char schema[] = {
#embed "../Configuration/Assets/cluster.schema.json"
};

kv_asset kv_openapi_document(void) { return (kv_asset){"openapi.json", openapi, sizeof openapi}; }

kv_asset kv_configuration_schema(void) { return (kv_asset){"cluster.schema.json", schema, sizeof schema}; }
