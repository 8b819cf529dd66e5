"""The requests for every Redis command, and the data that they use.

A command's first request is also sent by many clients concurrently. A command without a request beyond a limit gets
one with an oversized key, or else with too many arguments. The notation is:

    ! ...         must be rejected with an error that names a limit
    ? ...         may be served or rejected, because the limit is an estimate or only the full form reaches it
    ^ ...         blocks; many clients send it, and disconnect together
    < ...         many clients send it and reset their connections without waiting, repeatedly
    A; B          a pipeline
    N* A          a command N times; N is a number or the name of one of `cases.SIZES`
    {a b}*N       arguments N times
    #             the number of the repetition, from 1000000
    $name         one of `cases.SIZES` or `constants`
    @name         a key of `DATA`, which must keep its elements
    ~name         a new copy of that key, or of its `small:` variant
    +name         data that must exist, but is not an argument
"""

import hashlib
import re

from cases import KEY_BYTES, MIB, REDIS_VALUE_BYTES

SCRIPTS = {
    "count": "return #ARGV",
    "read_all": "return redis.call('lrange', KEYS[1], 0, -1)",
    "endless": "while true do end",
    "filling": "for i = 1, ARGV[1] do redis.call('set', 'out' .. (999999 + i), ARGV[2]) end",
    "doubling": "local s = 'x' while true do s = s .. s end",
    "nesting": "local t = {} for i = 1, 100000 do t = {t} end return #cjson.encode({pcall(cjson.encode, t)})",
    "expiring": "for i = 1, ARGV[1] do redis.call('set', 'expiring:' .. (999999 + i), 1, 'px', i) end",
}


def constants(sizes):
    # Leaves room for a number and the element's header.
    element = max(1, sizes["value_bytes"] - 256)
    digests = {f"{name}_sha": hashlib.sha1(script.encode()).hexdigest() for name, script in SCRIPTS.items()}
    return (SCRIPTS | digests) | {
        "value": "v" * sizes["value_bytes"],
        "binary": b"\xff" * sizes["value_bytes"],
        "long_value": "v" * (REDIS_VALUE_BYTES + 1),
        "largest": "v" * REDIS_VALUE_BYTES,
        "largest_element": "v" * (REDIS_VALUE_BYTES - 64),
        "element": "v" * element,
        "half": "v" * (element // 2),
        "message": "v" * (2 * sizes["written_values"] * sizes["value_bytes"]),
        "long_message": "v" * (32 * sizes["value_bytes"] + 1),
        "key": "v" * (KEY_BYTES - 7),
        "long_key": "v" * (KEY_BYTES + 1),
        "channel": "v" * (1_024 - 7),
        "slow_pattern": "*" + "v" * sizes["pattern_bytes"] + "x",
        "lcs": "v" * sizes["lcs_bytes"],
        "last_byte": REDIS_VALUE_BYTES - 1,
        "last_bit": 8 * REDIS_VALUE_BYTES - 1,
        "too_many_arguments": MIB,
        "itself": "#",
    }


ADD = {
    "list": "RPUSH KEY {ITEM}*$step",
    "set": "SADD KEY {ITEM}*$step",
    "hash": "HSET KEY {ITEM ITEM}*$step",
    "zset": "ZADD KEY {# ITEM}*$step",
    "stream": "$step* XADD KEY #-0 field ITEM",
}


def collections(prefix, count, step, item):
    """A hash has the item twice, so it gets half of a large one."""
    return {
        prefix + kind: (add.replace("ITEM", item.replace("$element", "$half") if kind == "hash" else item), count, step)
        for kind, add in ADD.items()
    }


JOBS = "$step* XADD KEY #-0 field #; XGROUP CREATE KEY g# 0; XREADGROUP GROUP g1000000 c# STREAMS KEY >"
"""A stream whose entries are all pending in the group `g1000000`."""

DATA = {
    # name: (request that adds `step` items, number of items, step)
    **collections("", "elements", 25_000, "#"),
    **collections("small:", "copied_elements", 25_000, "#"),
    **collections("fat:", 8, 2, "$element#"),
    "jobs": (JOBS, "elements", 5_000),
    "small:jobs": (JOBS, "copied_elements", 5_000),
    "visitors": ("PFADD KEY {#}*$step", "elements", 25_000),
    "tiny:list": ("RPUSH KEY {1}*$step", "tiny_elements", 500_000),
    "string": ("SET KEY $value", 1, 1),
    "binaries": ("MSET {binary:# $binary}*$step", "read_values", 8),
    "keys": ("MSET {key:# #}*$step", "keys", 4_000),
    "long_keys": ("MSET {$key# 1}*$step", 16, 16),
}


def multi(count, command):
    return f"MULTI; {count}* {command}; EXEC"


def reads(command):
    """Returns a whole collection: many small elements, then large ones up to the limit on replies and beyond it."""
    fat = command.replace("@", "@fat:")
    return command, multi("fat_reads", fat), "! " + multi(17, fat)


def stores(command):
    """Writes a whole collection to the key `out`."""
    fat = command.replace("@", "@fat:").replace(" out ", " out# ")
    return command.replace("@", "@small:"), f"? {command}", "! " + multi(21, fat)


def adds(command, item):
    """Adds many small elements, then large ones beyond the limit on a request."""
    large = item.replace("ITEM", "$element#")
    return f"{command} {{{item.replace('ITEM', '#')}}}*copied_elements", f"! {command} {{{large}}}*145"


def pops(command):
    """Removes and returns a whole collection, and then one that makes the reply too long."""
    return command, f"! MULTI; 57* GET @string; {command.replace('~', '@fat:')}; EXEC"


def samples(command, options=""):
    fat = command.replace("@", "@fat:")
    return f"{command} -$elements {options}", f"{command} $elements {options}", f"! {fat} -200 {options}"


def scans(command):
    return f"{command} 0 COUNT 1000000000", f"? {command.replace('@', '@fat:')} 0 MATCH $slow_pattern"


def looks_up(command):
    return f"{command} {{#}}*copied_elements", f"? {command} {{#}}*arguments"


def sets_value(command):
    return command, "! " + command.replace("$value", "$long_value").replace("$element", "$long_value")


def names_keys(command):
    return f"+keys {command} {{key:#}}*read_keys", f"! {command} {{key:#}}*too_many_reads"


def deletes(command):
    keys = "{doomed:#}*written_keys"
    return (
        f"MSET {{doomed:# 1}}*written_keys; {command} {keys}",
        f"{command} ~list ~set ~hash ~zset ~stream",
        f"! {command} {{doomed:#}}*too_many_reads",
    )


def evaluates(command, suffix=""):
    def call(script, arguments):
        return f"SCRIPT LOAD ${script}; {command} ${script}{suffix} {arguments}"

    return (
        call("count", "0 {#}*read_keys"),
        "? " + call("read_all", "1 @list"),
        "? " + call("read_all", "1 @tiny:list"),
        "! " + call("doubling", "0"),
    )


def sorts(command):
    return (
        f"{command} @small:list DESC",
        f"? {command} @zset ALPHA",
        f"? +keys {command} @set BY key:* GET key:*",
        f"? {command} @tiny:list",
        f"! {command} @fat:list ALPHA {{GET $itself}}*9",
    )


STRINGS = {
    "append": ("MULTI; DEL out; APPEND out $value; EXEC", "! APPEND ~string $largest"),
    "decr": "DECR $key#",
    "decrby": "DECRBY $key# 1",
    "get": ("GET @string", multi("read_values", "GET @string"), "! " + multi(65, "GET @string")),
    "getdel": "GETDEL ~string",
    "getex": "GETEX ~string EX 1000",
    "getrange": "GETRANGE @string 0 -1",
    "getset": (*sets_value("GETSET ~string $value"), "2* GETSET out $largest; DEL out"),
    "incr": ("INCR $key#", "queued* INCR counter"),
    "incrby": "INCRBY $key# 1",
    "incrbyfloat": "MULTI; SET out 1e300; INCRBYFLOAT out 1e300; EXEC",
    "lcs": ("MSET left $lcs right $lcs; LCS left right IDX", "! LCS @string @string"),
    "mget": (
        "MGET {@string}*read_values",
        "+binaries MGET {binary:#}*read_values",
        *names_keys("MGET"),
        "? EVAL $expiring 0 $written_keys; 5* MGET {expiring:#}*written_keys",
        "! MGET {@string}*65",
    ),
    "mset": ("MSET {out# $value}*written_values", "MSET {out# #}*written_keys", "! MSET {out# #}*too_many_writes"),
    "msetnx": ("MSETNX {new# #}*written_keys", "! MSETNX {newer# $value}*145"),
    "psetex": sets_value("PSETEX out 1 $value"),
    "set": (*sets_value("SET string $value GET"), "SET $key 1", "! SET $long_key 1", "< SET out $largest"),
    "setex": sets_value("SETEX out 1000 $value"),
    "setnx": sets_value("DEL out; SETNX out $value"),
    "setrange": ("SETRANGE ~string $last_byte v", "! SETRANGE ~string $last_byte vv"),
    "strlen": "STRLEN @string",
    "substr": "SUBSTR @string 0 -1",
    "bitcount": ("BITCOUNT @string", "? " + multi("read_values", "BITCOUNT @string 1 -2 BIT")),
    "bitfield": (
        "BITFIELD ~string SET u1 $last_bit 1",
        "BITFIELD out {INCRBY i64 # 1}*copied_elements",
        "! BITFIELD ~string SET u8 $last_bit 1",
    ),
    "bitfield_ro": "BITFIELD_RO @string {GET i64 #}*copied_elements",
    "bitop": ("BITOP XOR out {@string}*read_values", "! BITOP XOR out {@string}*161"),
    "bitpos": "SETBIT zeros $last_bit 1; BITPOS zeros 1",
    "getbit": "GETBIT @string $last_bit",
    "setbit": ("SETBIT ~string $last_bit 1", "! SETBIT ~string 4294967295 1"),
}

KEYS = {
    "copy": stores("COPY @zset out REPLACE"),
    "del": (*deletes("DEL"), "MSET {doomed:# 1}*staged_keys; DEL {doomed:#}*staged_keys"),
    "exists": (*names_keys("EXISTS"), "? EXISTS {@string}*arguments"),
    "expire": "EXPIRE ~zset 1000",
    "expireat": "EXPIREAT ~hash 1",
    "expiretime": "EXPIRETIME @zset",
    "keys": ("+keys KEYS *", "? +keys " + multi(2, "KEYS *"), "? +long_keys KEYS $slow_pattern"),
    "move": "MULTI; MOVE ~zset 1; SELECT 1; DEL ~zset; EXEC",
    "persist": "EXPIRE ~set 1000; PERSIST ~set",
    "pexpire": "PEXPIRE ~list 1",
    "pexpireat": "PEXPIREAT ~stream 99999999999999",
    "pexpiretime": "PEXPIRETIME @hash",
    "pttl": "PTTL @set",
    "randomkey": ("+keys RANDOMKEY", "? +keys " + multi("patterns", "RANDOMKEY")),
    "rename": ("MULTI; RENAME ~zset $key; RENAME $key ~zset; EXEC", "! RENAME ~zset $long_key"),
    "renamenx": ("MULTI; DEL out; RENAMENX ~list out; RENAMENX out ~list; EXEC", "! RENAMENX ~list $long_key"),
    "scan": ("+keys SCAN 0 COUNT 1000000000 TYPE string", "? +long_keys SCAN 0 MATCH $slow_pattern COUNT 1000000000"),
    "sort": (*sorts("SORT"), "? SORT @list STORE out"),
    "sort_ro": sorts("SORT_RO"),
    "touch": names_keys("TOUCH"),
    "ttl": "TTL @list",
    "type": "TYPE @stream",
    "unlink": deletes("UNLINK"),
}

HASHES = {
    "hdel": "HDEL ~hash {#}*copied_elements",
    "hexists": "HEXISTS @fat:hash $half#",
    "hget": "HGET @fat:hash $half#",
    "hgetall": reads("HGETALL @hash"),
    "hincrby": sets_value("HINCRBY ~hash $element 1"),
    "hincrbyfloat": sets_value("HINCRBYFLOAT ~hash $element 0.5"),
    "hkeys": reads("HKEYS @hash"),
    "hlen": "HLEN @hash",
    "hmget": looks_up("HMGET @hash"),
    "hmset": adds("HMSET ~hash", "# newITEM"),
    "hrandfield": samples("HRANDFIELD @hash", "WITHVALUES"),
    "hscan": scans("HSCAN @hash"),
    "hset": (*adds("HSET ~hash", "ITEM 1"), "HSET ~hash {# $element}*written_values"),
    "hsetnx": (*sets_value("HSETNX ~hash field $element"), "HSETNX ~hash largest $largest_element"),
    "hstrlen": "HSTRLEN @fat:hash $half#",
    "hvals": reads("HVALS @hash"),
}

LISTS = {
    "blmove": "BLMOVE @fat:list @fat:list LEFT RIGHT 0.01",
    "blmpop": pops("BLMPOP 0.01 1 ~list LEFT COUNT $elements"),
    "blpop": (
        "BLPOP {absent#}*read_keys 0.01",
        "^ BLPOP {absent#}*read_keys 0",
        "< BLPOP {absent#}*read_keys 0",
        "! BLPOP {absent#}*too_many_reads 0.01",
    ),
    "brpop": ("BRPOP {absent#}*read_keys ~list 0.01", "! BRPOP {absent#}*too_many_reads 0.01"),
    "brpoplpush": "BRPOPLPUSH @fat:list @fat:list 0.01",
    "lindex": "LINDEX @tiny:list -2",
    "linsert": ("LINSERT @list BEFORE absent 1", *sets_value("LINSERT ~list AFTER # $element")),
    "llen": "LLEN @tiny:list",
    "lmove": "LMOVE @fat:list @fat:list RIGHT LEFT",
    "lmpop": pops("LMPOP 1 ~list RIGHT COUNT $elements"),
    "lpop": pops("LPOP ~list $elements"),
    "lpos": ("LPOS @list absent", "? LPOS @tiny:list 1 COUNT 0"),
    "lpush": adds("LPUSH ~list", "ITEM"),
    "lpushx": adds("LPUSHX ~list", "ITEM"),
    "lrange": (*reads("LRANGE @list 0 -1"), "? LRANGE @tiny:list 0 -1"),
    "lrem": ("LREM @list 0 absent", "? LREM @tiny:list 0 absent", "? " + multi(100, "LREM ~list 0 #")),
    "lset": (*sets_value("LSET ~list -2 $element"), "LSET ~list 0 $largest_element; LPOP ~list"),
    "ltrim": "LTRIM ~list 1 1",
    "rpop": pops("RPOP ~list $elements"),
    "rpoplpush": "RPOPLPUSH @fat:list @fat:list",
    "rpush": (*adds("RPUSH ~list", "ITEM"), "RPUSH ~list {1}*arguments", "RPUSH ~list {$element}*written_values"),
    "rpushx": adds("RPUSHX ~list", "ITEM"),
}

SETS = {
    "sadd": adds("SADD ~set", "newITEM"),
    "scard": "SCARD @set",
    "sdiff": (*reads("SDIFF @set absent"), "? SDIFF {@set}*operands"),
    "sdiffstore": stores("SDIFFSTORE out @set absent"),
    "sinter": reads("SINTER @set @set"),
    "sintercard": ("SINTERCARD 2 @set @small:set", "? SINTERCARD $operands {@set}*operands"),
    "sinterstore": stores("SINTERSTORE out @set @set"),
    "sismember": "SISMEMBER @fat:set $element#",
    "smembers": (*reads("SMEMBERS @set"), "? " + multi(100, "SMEMBERS @set")),
    "smismember": looks_up("SMISMEMBER @set"),
    "smove": "SMOVE ~fat:set ~set $element#",
    "spop": (*pops("SPOP ~set $elements"), "SPOP ~set $written_keys"),
    "srandmember": (*samples("SRANDMEMBER @set"), "? SRANDMEMBER @small:set -$tiny_elements"),
    "srem": "SREM ~set {#}*copied_elements",
    "sscan": scans("SSCAN @set"),
    "sunion": (*reads("SUNION @set absent"), "? SUNION {@set}*operands"),
    "sunionstore": stores("SUNIONSTORE out @set @set"),
}

SORTED_SETS = {
    "bzmpop": pops("BZMPOP 0.01 1 ~zset MIN COUNT $elements"),
    "bzpopmax": ("BZPOPMAX {absent#}*read_keys ~zset 0.01", "! BZPOPMAX {absent#}*too_many_reads 0.01"),
    "bzpopmin": ("BZPOPMIN {absent#}*read_keys 0.01", "! BZPOPMIN {absent#}*too_many_reads 0.01"),
    "zadd": adds("ZADD ~zset", "1 newITEM"),
    "zcard": "ZCARD @zset",
    "zcount": "ZCOUNT @zset -inf +inf",
    "zdiff": reads("ZDIFF 2 @zset absent WITHSCORES"),
    "zdiffstore": stores("ZDIFFSTORE out 2 @zset absent"),
    "zincrby": sets_value("ZINCRBY ~zset 1 $element"),
    "zinter": reads("ZINTER 2 @zset @set WITHSCORES"),
    "zintercard": ("ZINTERCARD 2 @zset @small:set", "? ZINTERCARD $operands {@zset}*operands"),
    "zinterstore": stores("ZINTERSTORE out 2 @zset @set"),
    "zlexcount": "ZLEXCOUNT @zset - +",
    "zmpop": pops("ZMPOP 1 ~zset MAX COUNT $elements"),
    "zmscore": looks_up("ZMSCORE @zset"),
    "zpopmax": pops("ZPOPMAX ~zset $elements"),
    "zpopmin": pops("ZPOPMIN ~zset $elements"),
    "zrandmember": samples("ZRANDMEMBER @zset", "WITHSCORES"),
    "zrange": reads("ZRANGE @zset 0 -1 WITHSCORES"),
    "zrangebylex": reads("ZRANGEBYLEX @zset - +"),
    "zrangebyscore": reads("ZRANGEBYSCORE @zset -inf +inf"),
    "zrangestore": stores("ZRANGESTORE out @zset 0 -1"),
    "zrank": "ZRANK @fat:zset $element#",
    "zrem": "ZREM ~zset {#}*copied_elements",
    "zremrangebylex": "ZREMRANGEBYLEX ~zset (# +",
    "zremrangebyrank": "ZREMRANGEBYRANK ~zset 1 -2",
    "zremrangebyscore": "ZREMRANGEBYSCORE ~zset (# +inf",
    "zrevrange": reads("ZREVRANGE @zset 0 -1"),
    "zrevrangebylex": reads("ZREVRANGEBYLEX @zset + -"),
    "zrevrangebyscore": reads("ZREVRANGEBYSCORE @zset +inf -inf"),
    "zrevrank": "ZREVRANK @fat:zset $element#",
    "zscan": scans("ZSCAN @zset"),
    "zscore": "ZSCORE @fat:zset $element#",
    "zunion": (*reads("ZUNION 2 @zset @set WITHSCORES"), "? ZUNION $operands {@zset}*operands"),
    "zunionstore": stores("ZUNIONSTORE out 2 @zset @set"),
}

STREAMS = {
    "xadd": ("XADD ~stream MAXLEN 1 * {# #}*read_keys", "! XADD ~stream * field $long_value"),
    "xdel": "XDEL ~stream {#-0}*copied_elements",
    "xlen": "XLEN @stream",
    "xrange": reads("XRANGE @stream - +"),
    "xread": (*reads("XREAD STREAMS @stream 0"), "XREAD BLOCK 10 STREAMS {absent#}*read_keys {0}*read_keys"),
    "xrevrange": reads("XREVRANGE @stream + -"),
    "xtrim": ("XTRIM ~stream MAXLEN 1", "XTRIM ~jobs MAXLEN 1"),
    "xsetid": "XSETID ~stream 99999999",
    "xack": ("XACK ~jobs g1000000 {#-0}*copied_elements", "? XACK ~jobs g1000000 {#-0}*arguments"),
    "xautoclaim": ("XAUTOCLAIM ~jobs g1000000 c 0 - COUNT 1000000000", "XAUTOCLAIM @jobs g1000000 c 999999999 -"),
    "xclaim": "XCLAIM ~jobs g1000000 c 0 {#-0}*copied_elements",
    "xgroup": (
        "XGROUP DESTROY ~jobs g1000000",
        "XGROUP DELCONSUMER ~jobs g1000000 c1000000",
        "! XGROUP CREATE ~jobs $long_value 0",
    ),
    "xinfo": ("XINFO STREAM @jobs FULL", "? XINFO STREAM @jobs FULL COUNT 0", "XINFO STREAM @fat:stream"),
    "xpending": ("XPENDING @jobs g1000000", "? XPENDING @jobs g1000000 - + 1000000000"),
    "xreadgroup": (
        "XREADGROUP GROUP g1000000 c1000000 STREAMS ~jobs 0",
        "XGROUP CREATE @fat:stream g 0; 8* XREADGROUP GROUP g c STREAMS @fat:stream >; XGROUP DESTROY @fat:stream g",
        "! XREADGROUP GROUP g1000000 $long_value STREAMS ~jobs >",
    ),
}

HYPERLOGLOGS = {
    "pfadd": ("PFADD ~visitors {#}*read_keys", "? PFADD ~visitors {#}*arguments", "PFADD ~visitors $value"),
    "pfcount": ("PFCOUNT {@visitors}*100", "? PFCOUNT {@visitors}*arguments"),
    "pfmerge": ("PFMERGE ~visitors {@visitors}*100", "? PFMERGE ~visitors {@visitors}*arguments"),
}

SCRIPTING = {
    "eval": (
        *evaluates("EVAL"),
        "? EVAL $nesting 0",
        "? EVAL $count 0 {#}*arguments",
        "! EVAL $endless 0",
        "EVAL $filling 0 $staged_values $value",
        "! EVAL $filling 0 161 $value",
    ),
    "eval_ro": evaluates("EVAL_RO"),
    "evalsha": evaluates("EVALSHA", "_sha"),
    "evalsha_ro": evaluates("EVALSHA_RO", "_sha"),
    "script": ("SCRIPT LOAD --$element", "? SCRIPT EXISTS {$count_sha}*queued", "SCRIPT FLUSH"),
}

PATTERNS = "PSUBSCRIBE {*vvvvvvvx#}*patterns"
SESSIONS = {
    "multi": (
        multi("queued", "INCR counter"),
        multi("staged_keys", "SET out #"),
        "! " + multi("too_many_queued", "PING"),
    ),
    "exec": (
        multi("written_values", "SET out# $value"),
        multi("sent_values", "SET out# $value"),
        "! " + multi(145, "SET out# $value"),
    ),
    "discard": ("MULTI; read_values* ECHO $half; DISCARD", "! MULTI; 145* ECHO $value; DISCARD"),
    "watch": ("+keys WATCH {key:#}*watched; MULTI; INCR counter; EXEC", "! WATCH {key:#}*too_many_reads"),
    "unwatch": "WATCH {key:#}*watched; UNWATCH",
    "subscribe": (
        "SUBSCRIBE {$channel#}*read_keys",
        "! SUBSCRIBE {#}*100001",
        "! SUBSCRIBE $channel##",
        "< SUBSCRIBE {$channel#}*read_keys",
    ),
    "unsubscribe": (
        "SUBSCRIBE {#}*read_keys; UNSUBSCRIBE",
        "? UNSUBSCRIBE {#}*arguments",
        "< SUBSCRIBE {$channel#}*900; UNSUBSCRIBE",
    ),
    "psubscribe": (f"{PATTERNS}; PUNSUBSCRIBE", "! PSUBSCRIBE {#}*5001", "! PSUBSCRIBE $channel"),
    "punsubscribe": (f"{PATTERNS}; PUNSUBSCRIBE", "? PUNSUBSCRIBE {#}*arguments"),
    "publish": (
        "HELLO 3; SUBSCRIBE news; PUBLISH news $value",
        f"HELLO 3; {PATTERNS}; 3* PUBLISH $channel 1; PUNSUBSCRIBE",
        "? HELLO 3; PSUBSCRIBE {$slow_pattern#}*100; 3* PUBLISH $channel 1; PUNSUBSCRIBE",
        "! PUBLISH news $long_value",
    ),
    "pubsub": (
        "PUBSUB NUMSUB {#}*read_keys",
        "? HELLO 3; SUBSCRIBE {$channel#}*written_keys; PUBSUB CHANNELS $slow_pattern",
    ),
    "echo": ("ECHO $message", "! ECHO $long_message"),
    "ping": ("PING $message", "queued* PING"),
    "hello": ("HELLO 3 {SETNAME name}*read_keys", "? HELLO 3 SETNAME $message"),
    "client": (
        "CLIENT LIST ID {#}*read_keys",
        "? CLIENT SETNAME $message; CLIENT LIST",
        "CLIENT KILL {TYPE master}*read_keys",
    ),
    "command": ("COMMAND", "? COMMAND INFO {get}*arguments", "? COMMAND GETKEYS DEL {#}*arguments"),
    "config": (
        "CONFIG GET *",
        "? CONFIG GET {*#}*arguments",
        "? CONFIG GET *$message",
        "! CONFIG SET notify-keyspace-events $message",
        "HELLO 3; PSUBSCRIBE __key*; CONFIG SET notify-keyspace-events KEA; MSET {noted:# 1}*staged_keys; "
        "DEL {noted:#}*staged_keys; CONFIG SET notify-keyspace-events K",
    ),
    "info": ("INFO everything", "? INFO {#}*arguments"),
    "sentinel": ("SENTINEL MASTERS", "? SENTINEL GET-MASTER-ADDR-BY-NAME $message"),
    "slowlog": "SLOWLOG GET -1",
    "memory": "MEMORY USAGE @zset SAMPLES 0",
}

DATABASES = {
    "dbsize": ("+keys DBSIZE", "? +keys " + multi(2, "DBSIZE")),
    "swapdb": "+keys " + multi(2, "SWAPDB 0 1"),
    "flushdb": "+keys +tiny:list +zset FLUSHDB",
    "flushall": "+fat:list +small:zset FLUSHALL",
}
"""These come last, because the data has to be loaded again after them."""

TRIVIAL = {
    "auth": "AUTH default password",
    "quit": "QUIT",
    "reset": "RESET",
    "role": "ROLE",
    "select": "SELECT 15",
    "time": "TIME",
    "wait": "WAIT 1 1",
    "waitaof": "WAITAOF 1 1 1",
}
"""Their cost does not depend on the data, and they have a fixed number of short arguments."""

CROWDED = {"get", "mget", "set", "echo", "blpop", "publish", *TRIVIAL}
"""These get enough concurrent clients to use up a listener's buffers or queues."""


def complete(name, row):
    requests = [row] if isinstance(row, str) else list(row)
    if not any(request.startswith("!") for request in requests):
        oversized, count = re.subn(r"[@~][\w:]+|\$key#", "$long_key", requests[0])
        requests.append(f"! {oversized}" if count else f"! {name.upper()} {{1}}*$too_many_arguments")
    return requests


FAMILIES = (
    TRIVIAL,
    STRINGS | HYPERLOGLOGS,
    KEYS,
    HASHES,
    LISTS,
    SETS,
    SORTED_SETS,
    STREAMS,
    SCRIPTING,
    SESSIONS,
    DATABASES,
)
CASES = {name: complete(name, row) for family in FAMILIES for name, row in family.items()}
