/// A case for every row of the command table, on the data of `RequestBudgetTests`.
///
/// The keys `list`, `set`, `zset`, `hash` and `stream` are large collections, `text` is a long string, and `short` and
/// `number` are small strings. The stream's group `g` has many pending entries, and `h` has read nothing.
/// `MANY(words)` repeats its words, with a counter in place of `#`.
enum BudgetCases {
    /// Their work grows with the data or the arguments, so a small budget must stop them.
    static let expensive = lines(
        """
        append text x; get text; getdel text; getex text; getrange text 0 -1; getset text x; substr text 0 -1
        setrange text 0 x; lcs short text; incrbyfloat number 1e4000; mget MANY(k#); mset MANY(k# v)
        msetnx MANY(k# v); bitcount text; bitop xor new text text; bitpos text 1; setbit text 0 1
        bitfield short MANY(incrby u8 # 1); bitfield text set u8 0 1; bitfield_ro short MANY(get u8 #)
        copy list new; del MANY(k#); unlink MANY(k#); exists MANY(k#); touch MANY(k#); keys *; scan 0; randomkey
        dbsize; sort list alpha; sort list alpha store new; sort_ro set by nosort get # get #
        hdel hash MANY(m#); hgetall hash; hkeys hash; hvals hash; hmget hash MANY(m#); hmset hash MANY(n# v)
        hset hash MANY(n# v); hrandfield hash -100000; hscan hash 0 count 1000; hincrbyfloat hash m1 1e4000
        blmpop 0 1 list left count 1000; lmpop 1 list left count 1000; linsert list before absent x; lpop list 1000
        rpop list 1000; lpos list absent; lpush list MANY(v); lpushx list MANY(v); rpush list MANY(v)
        rpushx list MANY(v); lrange list 0 -1; lrem list 0 absent; ltrim list 0 1; blpop MANY(k#) 0; brpop MANY(k#) 0
        sadd set MANY(n#); sdiff set absent; sdiffstore new set absent; sinter set set; sintercard 1 set
        sinterstore new set; smembers set; smismember set MANY(m#); spop set 1000; srandmember set -100000
        srem set MANY(m#); sscan set 0 count 1000; sunion set; sunionstore new set
        bzmpop 0 1 zset min count 1000; zmpop 1 zset min count 1000; bzpopmax MANY(k#) 0; bzpopmin MANY(k#) 0
        zadd zset MANY(1 n#); zdiff 1 zset; zdiffstore new 1 zset; zinter 2 zset set; zintercard 2 zset zset
        zinterstore new 1 zset; zmscore zset MANY(m#); zpopmax zset 1000; zpopmin zset 1000; zrandmember zset 1000
        zrange zset 0 -1; zrangebylex zset - +; zrangebyscore zset -inf inf; zrangestore new zset 0 -1
        zrem zset MANY(m#); zremrangebylex zset [m1 [m5; zremrangebyrank zset 0 300; zremrangebyscore zset 0 300
        zrevrange zset 0 -1; zrevrangebylex zset + -; zrevrangebyscore zset inf -inf; zscan zset 0 count 1000
        zunion 2 zset set; zunionstore new 1 zset
        xadd stream * MANY(f# v); xdel stream MANY(#-1); xrange stream - +; xread streams stream 0
        xrevrange stream + -; xtrim stream maxlen ~ 1; memory usage list samples 0
        xreadgroup group h c streams stream >; xreadgroup group g c streams stream 0; xack stream g MANY(#-1)
        xpending stream g - + 1000; xpending stream g idle 9 - + 1 c; xclaim stream g d 0 MANY(#-1)
        xautoclaim stream g d 9 -; xinfo stream stream full count 0; xgroup delconsumer stream g c
        pfadd new MANY(e#); pfcount MANY(k#); pfmerge new MANY(k#)
        script exists MANY(k# l#); pubsub numsub MANY(k#)
        """)

    /// They touch a few records, however large the data is.
    static let cheap = lines(
        """
        decr number; decrby number 2; incr number; incrby number 2; psetex short 9 v; set list v; setex short 9 v
        setnx hash v; strlen short; getbit short 1; expire list 9; expireat list 9; expiretime list; move list 1
        persist list; pexpire list 9; pexpireat list 9; pexpiretime list; pttl list; rename list new
        renamenx list new; ttl list; type list; del list set zset hash stream
        hexists hash m1; hget hash m1; hincrby hash m1 1; hlen hash; hsetnx hash new v; hstrlen hash m1
        blmove list list left right 0; brpoplpush list new 0; lindex list 300; llen list; lmove list new left left
        lset list 300 v; rpoplpush list list; scard set; sismember set m1; smove set new m1
        zcard zset; zcount zset -inf inf; zincrby zset 9 m1; zlexcount zset - +; zrank zset m1; zrevrank zset m1
        zscore zset m1; xlen stream; publish channel message; echo x; ping; select 1; time; flushall; flushdb
        swapdb 0 1; xsetid stream 9999; xgroup create stream new $; xpending stream g - + 1
        """)

    /// The reason why a command with a handler has no case.
    static let exempt: [String: String] = Dictionary(
        uniqueKeysWithValues: ["eval", "eval_ro", "evalsha", "evalsha_ro"].map {
            ($0, "Lua limits its own time and memory, and aScriptCannotCatchABudgetError covers its commands")
        })

    private static func lines(_ text: String) -> [String] {
        text.split { $0 == ";" || $0 == "\n" }.map { String($0.drop { $0 == " " }) }
    }

    static func arguments(of line: String, repetitions: Int) -> [[UInt8]] {
        let parts = line.split(separator: "MANY(").flatMap { $0.split(separator: ")") }
        let words: (Substring) -> [[UInt8]] = { $0.utf8.split(separator: 0x20).map(Array.init) }
        return parts.enumerated().flatMap { index, part -> [[UInt8]] in
            guard index == 1 else { return words(part) }
            let pattern = words(part)
            return (1...repetitions).flatMap { number in
                pattern.map { word in word.flatMap { $0 == 0x23 ? Array(String(number).utf8) : [$0] } }
            }
        }
    }
}
