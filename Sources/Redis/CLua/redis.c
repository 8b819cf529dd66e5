// The `redis` library.
#ifdef KV_LUA
#include "sandbox.h"

enum { LOG_LEVELS = 4, REPLICATE_ALL = 3 };

static void push_error(lua_State *L, const char *text) {
    lua_pushstring(L, text);
    kv_lua_wrap(L, "err");
}

static int raise_error(lua_State *L, const char *text) {
    push_error(L, text);
    return lua_error(L);
}

// Pushes the host's reply to the values that were put.
static KVLuaKind request(lua_State *L, KVLuaRequest kind) {
    KVLuaSandbox *sandbox = sandbox_of(L);
    if (!sandbox->host.request(sandbox->host.context, kind)) kv_lua_stop(sandbox, KVLuaOutcomeStoppedByHost);
    lua_settop(L, 0);
    return kv_lua_take(L);
}

// Sends the arguments as a command, and pushes the reply. Returns false if the reply is an error.
static bool send_command(lua_State *L, KVLuaRequest kind) {
    KVLuaSandbox *sandbox = sandbox_of(L);
    int count = lua_gettop(L);
    if (count == 0) {
        push_error(L, "ERR Please specify at least one argument for this redis lib call");
        return false;
    }
    size_t total = 0;
    for (int index = 1; index <= count; index++) {
        if (!lua_isstring(L, index)) {
            push_error(L, "ERR Lua redis lib command arguments must be strings or integers");
            return false;
        }
        if (lua_type(L, index) == LUA_TSTRING) total += lua_objlen(L, index);
    }
    require_memory(sandbox, total);
    for (int index = 1; index <= count; index++) {
        if (lua_type(L, index) == LUA_TNUMBER) {
            kv_lua_put_number(sandbox, KVLuaKindDouble, lua_tonumber(L, index));
        } else {
            kv_lua_put_text(sandbox, KVLuaKindString, lua_tostring(L, index), lua_objlen(L, index));
        }
    }
    return request(L, kind) != KVLuaKindError;
}

static bool run_command(lua_State *L) {
    return send_command(L, sandbox_of(L)->is_resp3 ? KVLuaRequestCallRESP3 : KVLuaRequestCallRESP2);
}

static int call(lua_State *L) { return run_command(L) ? 1 : lua_error(L); }

static int protected_call(lua_State *L) {
    run_command(L);
    return 1;
}

static int check_permission(lua_State *L) { return send_command(L, KVLuaRequestCheckPermission) ? 1 : lua_error(L); }

static int digest(lua_State *L) {
    if (lua_gettop(L) != 1) return raise_error(L, "ERR wrong number of arguments");
    size_t size;
    const char *text = lua_tolstring(L, 1, &size);
    kv_lua_put_text(sandbox_of(L), KVLuaKindString, text, size);
    request(L, KVLuaRequestDigest);
    return 1;
}

static bool has_one_string(lua_State *L) {
    if (lua_gettop(L) == 1 && lua_type(L, 1) == LUA_TSTRING) return true;
    push_error(L, "ERR wrong number or type of arguments");
    return false;
}

static int status_reply(lua_State *L) {
    if (has_one_string(L)) kv_lua_wrap(L, "ok");
    return 1;
}

// The first word is the error code. A single word gets the code ERR.
static int error_reply(lua_State *L) {
    if (!has_one_string(L)) return 1;
    const char *text = lua_tostring(L, 1);
    if (text[0] == '-') text++;
    const char *space = strchr(text, ' '), *message = space != NULL ? space + 1 : text;
    message += strspn(message, "\r\n");
    size_t size = strlen(message);
    while (size > 0 && (message[size - 1] == '\r' || message[size - 1] == '\n')) size--;
    lua_pushlstring(L, space != NULL ? text : "ERR ", space != NULL ? (size_t)(space - text) + 1 : 4);
    lua_pushlstring(L, message, size);
    lua_concat(L, 2);
    kv_lua_wrap(L, "err");
    return 1;
}

// The message is discarded: a script may run more than once before it commits, and clients must not fill the log.
static int log_message(lua_State *L) {
    if (lua_gettop(L) < 2) return raise_error(L, "ERR redis.log() requires two arguments or more.");
    if (!lua_isnumber(L, 1)) return raise_error(L, "ERR First argument must be a number (log level).");
    lua_Integer level = lua_tointeger(L, 1);
    return level >= 0 && level < LOG_LEVELS ? 0 : raise_error(L, "ERR Invalid debug level.");
}

static int set_protocol(lua_State *L) {
    if (lua_gettop(L) != 1) return raise_error(L, "ERR redis.setresp() requires one argument.");
    lua_Integer version = lua_tointeger(L, 1);
    if (version != 2 && version != 3) return raise_error(L, "ERR RESP version must be 2 or 3.");
    sandbox_of(L)->is_resp3 = version == 3;
    return 0;
}

// Every write is replicated, whatever the flags.
static int set_replication(lua_State *L) {
    if (lua_gettop(L) != 1) return raise_error(L, "ERR redis.set_repl() requires one argument.");
    if ((lua_tointeger(L, 1) & ~REPLICATE_ALL) == 0) return 0;
    return raise_error(L, "ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");
}

static int replicate_commands(lua_State *L) {
    lua_pushboolean(L, true);
    return 1;
}

int kv_lua_open_redis(lua_State *L) {
    static const luaL_Reg functions[] = {
        {"call", call},
        {"pcall", protected_call},
        {"acl_check_cmd", check_permission},
        {"sha1hex", digest},
        {"status_reply", status_reply},
        {"error_reply", error_reply},
        {"log", log_message},
        {"setresp", set_protocol},
        {"set_repl", set_replication},
        {"replicate_commands", replicate_commands},
        {NULL, NULL},
    };
    static const struct {
        const char *name;
        int value;
    } constants[] = {
        {"LOG_DEBUG", 0},  {"LOG_VERBOSE", 1},  {"LOG_NOTICE", 2},           {"LOG_WARNING", 3},
        {"REPL_NONE", 0},  {"REPL_AOF", 1},     {"REPL_ALL", REPLICATE_ALL}, {"REPL_SLAVE", 2},
        {"REPL_REPLICA", 2}, {"REDIS_VERSION_NUM", 0x070204},
    };
    lua_newtable(L);
    luaL_register(L, NULL, functions);
    for (size_t index = 0; index < sizeof constants / sizeof *constants; index++) {
        lua_pushinteger(L, constants[index].value);
        lua_setfield(L, -2, constants[index].name);
    }
    lua_pushliteral(L, "7.2.4");
    lua_setfield(L, -2, "REDIS_VERSION");
    return 1;
}
#endif
