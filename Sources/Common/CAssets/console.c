#include "CAssets.h"

// A package can select the C standard only for all of its targets together.
#pragma clang diagnostic ignored "-Wc23-extensions"

static const unsigned char index_html[] = {
#embed "../../Controller/WebUI/Assets/index.html"
};
static const unsigned char advice_js[] = {
#embed "../../Controller/WebUI/Assets/advice.js"
};
static const unsigned char alarm_js[] = {
#embed "../../Controller/WebUI/Assets/alarm.js"
};
static const unsigned char api_js[] = {
#embed "../../Controller/WebUI/Assets/api.js"
};
static const unsigned char backends_js[] = {
#embed "../../Controller/WebUI/Assets/backends.js"
};
static const unsigned char base_css[] = {
#embed "../../Controller/WebUI/Assets/base.css"
};
static const unsigned char bulkdelete_js[] = {
#embed "../../Controller/WebUI/Assets/bulkdelete.js"
};
static const unsigned char cells_js[] = {
#embed "../../Controller/WebUI/Assets/cells.js"
};
static const unsigned char change_js[] = {
#embed "../../Controller/WebUI/Assets/change.js"
};
static const unsigned char chart_js[] = {
#embed "../../Controller/WebUI/Assets/chart.js"
};
static const unsigned char cluster_css[] = {
#embed "../../Controller/WebUI/Assets/cluster.css"
};
static const unsigned char compare_js[] = {
#embed "../../Controller/WebUI/Assets/compare.js"
};
static const unsigned char conflict_js[] = {
#embed "../../Controller/WebUI/Assets/conflict.js"
};
static const unsigned char connection_js[] = {
#embed "../../Controller/WebUI/Assets/connection.js"
};
static const unsigned char conversions_js[] = {
#embed "../../Controller/WebUI/Assets/conversions.js"
};
static const unsigned char copy_js[] = {
#embed "../../Controller/WebUI/Assets/copy.js"
};
static const unsigned char counts_js[] = {
#embed "../../Controller/WebUI/Assets/counts.js"
};
static const unsigned char crumbs_js[] = {
#embed "../../Controller/WebUI/Assets/crumbs.js"
};
static const unsigned char databases_js[] = {
#embed "../../Controller/WebUI/Assets/databases.js"
};
static const unsigned char details_css[] = {
#embed "../../Controller/WebUI/Assets/details.css"
};
static const unsigned char dialog_js[] = {
#embed "../../Controller/WebUI/Assets/dialog.js"
};
static const unsigned char directory_js[] = {
#embed "../../Controller/WebUI/Assets/directory.js"
};
static const unsigned char dom_js[] = {
#embed "../../Controller/WebUI/Assets/dom.js"
};
static const unsigned char drain_js[] = {
#embed "../../Controller/WebUI/Assets/drain.js"
};
static const unsigned char editor_js[] = {
#embed "../../Controller/WebUI/Assets/editor.js"
};
static const unsigned char events_js[] = {
#embed "../../Controller/WebUI/Assets/events.js"
};
static const unsigned char expiry_js[] = {
#embed "../../Controller/WebUI/Assets/expiry.js"
};
static const unsigned char follow_js[] = {
#embed "../../Controller/WebUI/Assets/follow.js"
};
static const unsigned char format_js[] = {
#embed "../../Controller/WebUI/Assets/format.js"
};
static const unsigned char history_js[] = {
#embed "../../Controller/WebUI/Assets/history.js"
};
static const unsigned char icon_svg[] = {
#embed "../../Controller/WebUI/Assets/icon.svg"
};
static const unsigned char identity_js[] = {
#embed "../../Controller/WebUI/Assets/identity.js"
};
static const unsigned char incidents_js[] = {
#embed "../../Controller/WebUI/Assets/incidents.js"
};
static const unsigned char internals_js[] = {
#embed "../../Controller/WebUI/Assets/internals.js"
};
static const unsigned char key_js[] = {
#embed "../../Controller/WebUI/Assets/key.js"
};
static const unsigned char keylist_js[] = {
#embed "../../Controller/WebUI/Assets/keylist.js"
};
static const unsigned char keyname_js[] = {
#embed "../../Controller/WebUI/Assets/keyname.js"
};
static const unsigned char keyrows_js[] = {
#embed "../../Controller/WebUI/Assets/keyrows.js"
};
static const unsigned char keys_js[] = {
#embed "../../Controller/WebUI/Assets/keys.js"
};
static const unsigned char keystate_js[] = {
#embed "../../Controller/WebUI/Assets/keystate.js"
};
static const unsigned char kvstore_js[] = {
#embed "../../Clients/JavaScript/kvstore.js"
};
static const unsigned char largest_js[] = {
#embed "../../Controller/WebUI/Assets/largest.js"
};
static const unsigned char lines_js[] = {
#embed "../../Controller/WebUI/Assets/lines.js"
};
static const unsigned char listing_js[] = {
#embed "../../Controller/WebUI/Assets/listing.js"
};
static const unsigned char live_js[] = {
#embed "../../Controller/WebUI/Assets/live.js"
};
static const unsigned char local_js[] = {
#embed "../../Controller/WebUI/Assets/local.js"
};
static const unsigned char main_js[] = {
#embed "../../Controller/WebUI/Assets/main.js"
};
static const unsigned char matrix_js[] = {
#embed "../../Controller/WebUI/Assets/matrix.js"
};
static const unsigned char members_js[] = {
#embed "../../Controller/WebUI/Assets/members.js"
};
static const unsigned char node_js[] = {
#embed "../../Controller/WebUI/Assets/node.js"
};
static const unsigned char nodes_js[] = {
#embed "../../Controller/WebUI/Assets/nodes.js"
};
static const unsigned char notice_js[] = {
#embed "../../Controller/WebUI/Assets/notice.js"
};
static const unsigned char overview_js[] = {
#embed "../../Controller/WebUI/Assets/overview.js"
};
static const unsigned char prefixdelete_js[] = {
#embed "../../Controller/WebUI/Assets/prefixdelete.js"
};
static const unsigned char quick_js[] = {
#embed "../../Controller/WebUI/Assets/quick.js"
};
static const unsigned char record_js[] = {
#embed "../../Controller/WebUI/Assets/record.js"
};
static const unsigned char redis_js[] = {
#embed "../../Controller/WebUI/Assets/redis.js"
};
static const unsigned char route_js[] = {
#embed "../../Controller/WebUI/Assets/route.js"
};
static const unsigned char search_js[] = {
#embed "../../Controller/WebUI/Assets/search.js"
};
static const unsigned char selector_js[] = {
#embed "../../Controller/WebUI/Assets/selector.js"
};
static const unsigned char sentence_js[] = {
#embed "../../Controller/WebUI/Assets/sentence.js"
};
static const unsigned char sse_js[] = {
#embed "../../Controller/WebUI/Assets/sse.js"
};
static const unsigned char text_js[] = {
#embed "../../Controller/WebUI/Assets/text.js"
};
static const unsigned char trace_js[] = {
#embed "../../Controller/WebUI/Assets/trace.js"
};
static const unsigned char tree_js[] = {
#embed "../../Controller/WebUI/Assets/tree.js"
};
static const unsigned char treeinput_js[] = {
#embed "../../Controller/WebUI/Assets/treeinput.js"
};
static const unsigned char undo_js[] = {
#embed "../../Controller/WebUI/Assets/undo.js"
};
static const unsigned char unsaved_js[] = {
#embed "../../Controller/WebUI/Assets/unsaved.js"
};
static const unsigned char usage_js[] = {
#embed "../../Controller/WebUI/Assets/usage.js"
};
static const unsigned char usagetable_js[] = {
#embed "../../Controller/WebUI/Assets/usagetable.js"
};
static const unsigned char value_js[] = {
#embed "../../Controller/WebUI/Assets/value.js"
};
static const unsigned char windows_js[] = {
#embed "../../Controller/WebUI/Assets/windows.js"
};

#define ASSET(stem, extension) {#stem "." #extension, stem##_##extension, sizeof stem##_##extension}

static const kv_asset assets[] = {
    ASSET(index, html),
    ASSET(advice, js),
    ASSET(alarm, js),
    ASSET(api, js),
    ASSET(backends, js),
    ASSET(base, css),
    ASSET(bulkdelete, js),
    ASSET(cells, js),
    ASSET(change, js),
    ASSET(chart, js),
    ASSET(cluster, css),
    ASSET(compare, js),
    ASSET(conflict, js),
    ASSET(connection, js),
    ASSET(conversions, js),
    ASSET(copy, js),
    ASSET(counts, js),
    ASSET(crumbs, js),
    ASSET(databases, js),
    ASSET(details, css),
    ASSET(dialog, js),
    ASSET(directory, js),
    ASSET(dom, js),
    ASSET(drain, js),
    ASSET(editor, js),
    ASSET(events, js),
    ASSET(expiry, js),
    ASSET(follow, js),
    ASSET(format, js),
    ASSET(history, js),
    ASSET(icon, svg),
    ASSET(identity, js),
    ASSET(incidents, js),
    ASSET(internals, js),
    ASSET(key, js),
    ASSET(keylist, js),
    ASSET(keyname, js),
    ASSET(keyrows, js),
    ASSET(keys, js),
    ASSET(keystate, js),
    ASSET(kvstore, js),
    ASSET(largest, js),
    ASSET(lines, js),
    ASSET(listing, js),
    ASSET(live, js),
    ASSET(local, js),
    ASSET(main, js),
    ASSET(matrix, js),
    ASSET(members, js),
    ASSET(node, js),
    ASSET(nodes, js),
    ASSET(notice, js),
    ASSET(overview, js),
    ASSET(prefixdelete, js),
    ASSET(quick, js),
    ASSET(record, js),
    ASSET(redis, js),
    ASSET(route, js),
    ASSET(search, js),
    ASSET(selector, js),
    ASSET(sentence, js),
    ASSET(sse, js),
    ASSET(text, js),
    ASSET(trace, js),
    ASSET(tree, js),
    ASSET(treeinput, js),
    ASSET(undo, js),
    ASSET(unsaved, js),
    ASSET(usage, js),
    ASSET(usagetable, js),
    ASSET(value, js),
    ASSET(windows, js),
};

const kv_asset *kv_console_asset(size_t index) {
    return index < sizeof assets / sizeof assets[0] ? &assets[index] : NULL;
}
