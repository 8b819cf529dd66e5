"""The syntax of every data command, for the differential tests.

Upper-case words are literal, and lower-case words name a kind of argument in generator.py. `[a | b]` is optional,
`(a | b)` is a choice, and `{a}` repeats. `#kind` is a number followed by that many keys."""

EXPIRY = "EX seconds | PX millis | EXAT date | PXAT date_millis"
SIDE = "(LEFT | RIGHT)"
LIMIT = "[LIMIT index count]"
COMBINE = "[WEIGHTS weights] [AGGREGATE (SUM | MIN | MAX)]"
RANGE = f"(index index [REV] | bound bound BYSCORE [REV] {LIMIT} | lex lex BYLEX [REV] {LIMIT})"
SCAN = "0 [MATCH pattern] [COUNT (count | 100000)]"
SORT = f"(numbers | list | set | zset) [BY lookup] {LIMIT} [GET lookup] [GET lookup] [ASC | DESC] [ALPHA]"
TRIM = "(MAXLEN [=] count | MINID [=] id)"

STRINGS = {
    "append": "string value",
    "decr": "string",
    "decrby": "string integer",
    "get": "string",
    "getdel": "string",
    "getex": f"string [{EXPIRY} | PERSIST]",
    "getrange": "string index index",
    "getset": "string value",
    "incr": "string",
    "incrby": "string integer",
    "incrbyfloat": "string fraction",
    "lcs": "string string [LEN | IDX [MINMATCHLEN count] [WITHMATCHLEN]]",
    "mget": "{string}",
    "mset": "{string value}",
    "msetnx": "{string value}",
    "psetex": "string millis value",
    "set": f"string value [NX | XX] [GET] [{EXPIRY} | KEEPTTL]",
    "setex": "string seconds value",
    "setnx": "string value",
    "setrange": "string offset value",
    "strlen": "string",
    "substr": "string index index",
    "bitcount": "string [index index [BYTE | BIT]]",
    "bitfield": "string {[OVERFLOW (WRAP | SAT | FAIL)] (GET width field | (SET | INCRBY) width field integer)}",
    "bitfield_ro": "string {GET width field} [SET width field integer]",
    "bitop": "((AND | OR | XOR) string {string} | NOT string string)",
    "bitpos": "string (0 | 1) [index [index [BYTE | BIT]]]",
    "getbit": "string offset",
    "setbit": "string offset (0 | 1)",
    "pfadd": "counter [{member} | {value}]",
    "pfcount": "counter (counter | counter | key) [counter]",
    "pfmerge": "counter [counter | key] [counter]",
}

KEYS = {
    "copy": "key key [DB database] [REPLACE]",
    "dbsize": "",
    "del": "key [key]",
    "exists": "{key}",
    "expire": "key seconds [NX | XX | GT | LT]",
    "expireat": "key date [NX | XX | GT | LT]",
    "expiretime": "key",
    "flushall": "[SYNC | ASYNC]",
    "flushdb": "[SYNC | ASYNC]",
    "keys": "pattern",
    "move": "key database",
    "persist": "key",
    "pexpire": "key millis [NX | XX | GT | LT]",
    "pexpireat": "key date_millis [NX | XX | GT | LT]",
    "pexpiretime": "key",
    "pttl": "key",
    "randomkey": "",
    "rename": "key key",
    "renamenx": "key key",
    "scan": f"{SCAN} [TYPE (STRING | LIST | HASH | SET | ZSET | STREAM)]",
    "select": "database",
    "sort": f"{SORT} [STORE list]",
    "sort_ro": SORT,
    "swapdb": "database database",
    "touch": "{key}",
    "ttl": "key",
    "type": "key",
    "unlink": "key [key]",
    "echo": "value",
    "ping": "[value]",
    "publish": "pattern value",
}

HASHES = {
    "hdel": "hash {member}",
    "hexists": "hash member",
    "hget": "hash member",
    "hgetall": "hash",
    "hincrby": "hash member integer",
    "hincrbyfloat": "hash member fraction",
    "hkeys": "hash",
    "hlen": "hash",
    "hmget": "hash {member}",
    "hmset": "hash {member value}",
    "hrandfield": "hash [index [WITHVALUES]]",
    "hscan": f"hash {SCAN}",
    "hset": "hash {member value}",
    "hsetnx": "hash member value",
    "hstrlen": "hash member",
    "hvals": "hash",
}

LISTS = {
    "blmove": f"list list {SIDE} {SIDE} timeout",
    "blmpop": f"timeout #list {SIDE} [COUNT count]",
    "blpop": "list [list] timeout",
    "brpop": "list [list] timeout",
    "brpoplpush": "list list timeout",
    "lindex": "list index",
    "linsert": "list (BEFORE | AFTER) member member",
    "llen": "list",
    "lmove": f"list list {SIDE} {SIDE}",
    "lmpop": f"#list {SIDE} [COUNT count]",
    "lpop": "list [count]",
    "lpos": "list member [RANK index] [COUNT count] [MAXLEN count]",
    "lpush": "list {member}",
    "lpushx": "list {member}",
    "lrange": "list index index",
    "lrem": "list index member",
    "lset": "list index value",
    "ltrim": "list (index index | 2 -3)",
    "rpop": "list [count]",
    "rpoplpush": "list list",
    "rpush": "(list {member} | numbers {digits})",
    "rpushx": "list {member}",
}

SETS = {
    "sadd": "set {member}",
    "scard": "set",
    "sdiff": "set [set] [set]",
    "sdiffstore": "set set [set] [set]",
    "sinter": "set [set] [set]",
    "sintercard": "#set [LIMIT count]",
    "sinterstore": "set set [set] [set]",
    "sismember": "set member",
    "smembers": "set",
    "smismember": "set {member}",
    "smove": "set set member",
    "spop": "set [count]",
    "srandmember": "set [index]",
    "srem": "set {member}",
    "sscan": f"set {SCAN}",
    "sunion": "set [set] [set]",
    "sunionstore": "set set [set] [set]",
}

SORTED_SETS = {
    "bzmpop": "timeout #zset (MIN | MAX) [COUNT count]",
    "bzpopmax": "zset [zset] timeout",
    "bzpopmin": "zset [zset] timeout",
    "zadd": "(zset {score member} | zset [NX | XX] [GT | LT] [CH] (INCR score member | {score member}))",
    "zcard": "zset",
    "zcount": "zset bound bound",
    "zdiff": "#scored [WITHSCORES]",
    "zdiffstore": "zset #scored",
    "zincrby": "zset score member",
    "zinter": f"#scored {COMBINE} [WITHSCORES]",
    "zintercard": "#scored [LIMIT count]",
    "zinterstore": f"zset #scored {COMBINE}",
    "zlexcount": "zset lex lex",
    "zmpop": "#zset (MIN | MAX) [COUNT count]",
    "zmscore": "zset {member}",
    "zpopmax": "zset [count]",
    "zpopmin": "zset [count]",
    "zrandmember": "zset [index [WITHSCORES]]",
    "zrange": f"zset {RANGE} [WITHSCORES]",
    "zrangebylex": f"zset lex lex {LIMIT}",
    "zrangebyscore": f"zset bound bound [WITHSCORES] {LIMIT}",
    "zrangestore": f"zset zset {RANGE}",
    "zrank": "zset member",
    "zrem": "zset {member}",
    "zremrangebylex": "zset lex lex",
    "zremrangebyrank": "zset index index",
    "zremrangebyscore": "zset bound bound",
    "zrevrange": "zset index index [WITHSCORES]",
    "zrevrangebylex": f"zset lex lex {LIMIT}",
    "zrevrangebyscore": f"zset bound bound [WITHSCORES] {LIMIT}",
    "zrevrank": "zset member",
    "zscan": f"zset {SCAN}",
    "zscore": "zset member",
    "zunion": f"#scored {COMBINE} [WITHSCORES]",
    "zunionstore": f"zset #scored {COMBINE}",
}

STREAMS = {
    "xadd": f"stream [NOMKSTREAM] [{TRIM}] new_id {{member value}}",
    "xdel": "stream {id}",
    "xlen": "stream",
    "xrange": "stream id_bound id_bound [COUNT count]",
    "xread": "[COUNT count] STREAMS (stream id | stream stream id id | stream $)",
    "xrevrange": "stream id_bound id_bound [COUNT count]",
    "xtrim": f"stream {TRIM}",
    "xsetid": "stream last_id [ENTRIESADDED count] [MAXDELETEDID id]",
}

NEW_GROUP = "CREATE stream group (0 | id | $) [MKSTREAM] [ENTRIESREAD count]"
GROUPS = {
    "xadd": STREAMS["xadd"],
    "xack": "stream group {id}",
    "xautoclaim": "stream group consumer idle id_bound [COUNT count] [JUSTID]",
    "xclaim": "stream group consumer idle {id} [IDLE idle] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]",
    "xgroup": f"({NEW_GROUP} | {NEW_GROUP} | {NEW_GROUP} | SETID stream group (id | $) [ENTRIESREAD count]"
    " | DESTROY stream group | (CREATECONSUMER | DELCONSUMER) stream group consumer)",
    "xinfo": "(STREAM stream [FULL [COUNT count]] | GROUPS stream | CONSUMERS stream group)",
    "xpending": "stream group [[IDLE idle] id_bound id_bound count [consumer] | - + 100]",
    "xreadgroup": "GROUP group consumer [COUNT count] [NOACK] STREAMS (stream (> | > | 0 | id) | stream stream > >)",
}

SCRIPTS = {
    "eval": "script 2 key key value digits",
    "eval_ro": "script 2 key key value digits",
    "evalsha": "digest 2 key key value digits",
    "evalsha_ro": "digest 2 key key value digits",
    "script": "(LOAD script | LOAD script | EXISTS {digest} | FLUSH [SYNC | ASYNC])",
}

FAMILIES = (STRINGS, KEYS, HASHES, LISTS, SETS, SORTED_SETS, STREAMS, GROUPS, SCRIPTS)
SYNTAX = {name: syntax for family in FAMILIES for name, syntax in family.items()}

TRANSACTIONS = {"multi", "exec", "discard", "watch", "unwatch"}
"""The generator puts these around other commands."""

NOT_DATA = {
    *("auth", "client", "command", "config", "hello", "info", "quit", "reset", "role", "sentinel", "time"),
    "slowlog",
    *("memory", "wait", "waitaof", "pubsub", "subscribe", "unsubscribe", "psubscribe", "punsubscribe"),
}
"""Their replies describe the server or the connection, so other tests check them."""

LUA = (
    "return {KEYS[1], KEYS[2], ARGV[1], tonumber(ARGV[2]), 3.9, true, false, 'last', nil, 'dropped'}",
    "return {redis.call('type', KEYS[1]), redis.call('exists', KEYS[1], KEYS[2])}",
    "redis.call('set', KEYS[1], ARGV[1]); return redis.call('incrby', KEYS[2], ARGV[2])",
    "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0",
    "for i = 1, tonumber(ARGV[2]) or 0 do redis.call('rpush', KEYS[1], i) if i > 20 then break end end",
    "local reply = redis.pcall('llen', KEYS[1]); return type(reply) == 'table' and reply.err or reply",
    "redis.call('select', 1); return redis.call('append', KEYS[1], ARGV[1])",
    "redis.setresp(3); return {redis.call('get', KEYS[1]) == nil, {double = 1.5}, {map = {a = 1}}, {set = {b = 1}}}",
    "return {redis.sha1hex(ARGV[1]), redis.status_reply('FINE'), redis.error_reply('MINE failed')}",
    "return cjson.decode(cjson.encode({ARGV[1], {ARGV[2]}}))",
    "redis.call('del', KEYS[1]); return redis.error_reply('LATE after a write')",
    "return undefined_name",
)
