"""Seeded random programs. A program is a list of steps, and a step is a list of commands that belong together."""

import hashlib
import itertools
import random
import re

import grammar
from harness.resp import to_bytes

DATABASES = (0, 1, 15)
LONG = b"long" * 150
KEYS = {
    "string": (b"s", b"", b"\xff\x00%41\r\n", LONG + b"1", b"w_1", b"w_2"),
    "hash": (b"h", b"w_3", LONG + b"2"),
    "list": (b"l", "l\u00e9{tag}".encode(), b"\xfe" * 200),
    "set": (b"t", b"!root", b"t/../%#"),
    "zset": (b"z", b"z*[", b"z" * 5_000),
    "stream": (b"x", b"x\xc3"),
    "numbers": (b"n",),
}
ALL_KEYS = [key for keys in KEYS.values() for key in keys]
COUNTERS = (b"PF1", b"PF2", b"PF3")
"""Only HyperLogLog commands change these keys, because Redis overlooks some corruption that we report."""
MEMBERS = [b"", b"n\0ul", b"\xff\xfe", b"a b\r\n", b"M" * 300, b"M" * 2_500, *(b"%d" % n for n in range(-2, 12))]
MEMBERS += [b"m%d" % number for number in range(60)]
EXTREMES = (2**63 - 1, -(2**63), 2**63, 2**31, -(2**31) - 1, 2**32)
JUNK = (*EXTREMES, "", " 1", "1 ", "+1", "01", "1.5", "-1", "0", "1", "2", "nan", "inf", "(", "abc", "NX", "COUNT")

WRAPPERS = (b"return redis.call(unpack(ARGV))", b"return redis.pcall(unpack(ARGV))")
RANDOM = {"spop", "srandmember", "hrandfield", "zrandmember", "randomkey"}
GROWING = {"set", "hset", "rpush", "lpush", "sadd", "zadd", "xadd", "xgroup", "xreadgroup"}
RARE = {"flushall", "flushdb", "swapdb", "select"}
TIMEOUT_AT = {"blmpop": 1, "bzmpop": 1} | dict.fromkeys(
    ("blpop", "brpop", "blmove", "brpoplpush", "bzpopmin", "bzpopmax"), -1
)
NOT_IN_SCRIPTS = {*grammar.SCRIPTS, *TIMEOUT_AT, "lcs", "xgroup", "xinfo"}
"""Scripts may call blocking commands only since Redis 7.2. LCS could exceed their time limit on a slow machine.
Redis has other errors for a malformed subcommand in a script."""
FIXED_DATES = 4_000_000_000
"""Absolute expiry times start at this second. Relative ones end before it."""


def name_of(command):
    return command[0].decode("latin-1").lower()


def number(argument, kind=int):
    try:
        return kind(argument)
    except ValueError:
        return None


def parse(words, closing=None):
    """Consumes `words` up to `closing`. Returns alternatives: lists of words and (bracket, alternatives) pairs."""
    alternatives = [[]]
    while (word := next(words, None)) != closing:
        if word == "|":
            alternatives.append([])
        elif word in "[({":
            alternatives[-1].append((word, parse(words, {"[": "]", "(": ")", "{": "}"}[word])))
        else:
            alternatives[-1].append(word)
    return alternatives


TREES = {name: parse(iter(re.findall(r"[][(){}|]|[^][(){}| ]+", text))) for name, text in grammar.SYNTAX.items()}


def is_comparable(command):
    """False if two correct servers could differ, or if the command could block or reply without end."""
    name, words = name_of(command), [word.upper() for word in command]
    times = [after for word, after in itertools.pairwise(words) if word in (b"EX", b"PX")]
    if name in ("expire", "pexpire", "setex", "psetex"):
        times += words[2:3]
    # Only the generator's own times are far enough from now and from each other.
    if any(0 < (number(time) or 0) < 2**62 and not time.endswith(b"0000") for time in times):
        return False
    if name in TIMEOUT_AT and len(words) > 1:
        timeout = number(words[TIMEOUT_AT[name]], float)
        return timeout is None or timeout < 0 or timeout == 0.002
    if name.endswith("scan"):
        # Redis 7.0 parses cursors with strtoul, which accepts signs, spaces and the empty string.
        return all(word.isdigit() or word.isalpha() for word in words[1 if name == "scan" else 2 :][:1])
    if name in ("zrank", "zrevrank"):
        return len(words) < 4  # WITHSCORE is new in Redis 7.2.
    if name in ("xclaim", "xautoclaim", "xpending"):
        # Whether an entry has been idle for a few milliseconds depends on the machine.
        idle = [after for word, after in itertools.pairwise(words) if word == b"IDLE"]
        return not any(0 < (number(time) or 0) < 10**7 for time in idle + (words[4:5] if "claim" in name else []))
    if name == "xsetid" and len(words) > 2:
        return words[2].endswith(b"-99")  # Only Redis 7.2 rejects an ID below the largest deleted one.
    if name.startswith("pf") and len(words) > 1:
        # Redis writes the count of a single key into its value.
        return len(words) > 2 if name == "pfcount" else words[1] in COUNTERS
    if name.startswith("bitfield"):
        # Redis saturates the lowest number to a signed field's maximum, and applies our limit on values to reads too.
        has_far_offset = any(re.fullmatch(rb"[IU]\d+", a) and b == b"%d" % 2**31 for a, b in itertools.pairwise(words))
        return not has_far_offset and not {b"SAT", b"%d" % -(2**63)} <= set(words)
    if name == "lpos":
        return b"%d" % -(2**63) not in words  # Redis 7.2 rejects this rank.
    if name in RANDOM:
        return all((number(word) or 0) > -1_000 for word in words[2:])
    if name.startswith("sort") and b"BY" in words[:-1]:
        # The order of ties is undefined with ALPHA, and that of a set without a pattern.
        return b"ALPHA" not in words and b"*" in words[words.index(b"BY") + 1]
    return True


class Generator:
    def __init__(self, seed, only=None):
        """With `only`, other commands appear just once."""
        self.random = random.Random(seed)
        self.clock, self.key_count = 0, 1
        # Each program favours some families, so that their collections grow.
        favourites = self.random.sample(grammar.FAMILIES, 2)
        self.weights = [
            (8 if name in GROWING else 0.1 if name in RARE else 1) * (5 if any(name in f for f in favourites) else 1)
            for name in TREES
        ]
        if only:
            self.weights = [(3 if name in GROWING else 1) * (name in only) for name in TREES]
        # Ranges by member are defined only if all scores are equal.
        self.has_equal_scores = seed % 4 == 3

    def program(self, length):
        """Has at least one command of every name that the seed allows."""
        names = [*TREES, *self.random.choices(list(TREES), self.weights, k=length)]
        self.random.shuffle(names)
        return [step for name in names if (step := self.step(name))]

    def step(self, name):
        command, choice = self.command(name), self.random.random()
        if command is None:
            return None
        if name in RANDOM or choice < 0.85:
            return [command]
        if choice < 0.93 and name not in NOT_IN_SCRIPTS:
            return [[b"EVAL", self.random.choice(WRAPPERS), b"0", *command]]
        queued = [command, *self.others(self.random.randrange(5))]
        # Redis rejects a malformed subcommand when it is queued, and we do when it runs.
        queued = [[b"SCRIPT", b"FLUSH"] if name_of(each) == "script" else each for each in queued]
        queued = [each for each in queued if name_of(each) not in ("xgroup", "xinfo")]
        steps = [[b"MULTI"], *queued, [b"DISCARD" if self.random.random() < 0.1 else b"EXEC"]]
        if self.random.random() < 0.3:
            key, other = self.argument("string"), self.argument("string")
            between = self.random.choice(([b"SET", other, b"1"], [b"DEL", key], [b"GET", key], [b"UNWATCH"]))
            steps = [[b"WATCH", key], between, *steps]
        return steps

    def others(self, count):
        names = self.random.choices(list(TREES), self.weights, k=count)
        return [command for name in names if name not in RANDOM and (command := self.command(name))]

    def command(self, name):
        for _ in range(20):
            words = [self.random.choice((name, name.upper())), *self.expand(TREES[name])]
            command = [to_bytes(word) for word in (self.damage(words) if self.random.random() < 0.12 else words)]
            if is_comparable(command) and self.suits_scores(command):
                return command
        return None

    def suits_scores(self, command):
        name, words = name_of(command), [word.upper() for word in command]
        if not self.has_equal_scores:
            return "lex" not in name and b"BYLEX" not in words
        if name == "zadd":
            scores = [word for word in words[2:] if word not in (b"NX", b"XX", b"GT", b"LT", b"CH", b"INCR")][::2]
            return all(score == b"0" for score in scores)
        return name not in ("zincrby", "zunionstore", "zinterstore", "zdiffstore")

    def damage(self, words):
        at = self.random.randint(1, len(words))
        junk = [self.random.choice(JUNK)]
        return self.random.choice(
            (words[:at], words[:at] + junk + words[at:], words[:at] + junk + words[at + 1 :], words + words[at:])
        )

    def expand(self, alternatives):
        words = []
        for item in self.random.choice(alternatives):
            if isinstance(item, tuple):
                bracket, inner = item
                for _ in range(self.random.choice({"[": (0, 0, 1), "(": (1,), "{": (1, 1, 2, 3, 6, 30)}[bracket])):
                    words += self.expand(inner)
            elif item.startswith("#"):
                self.key_count = self.random.randint(1, 3)
                words += [self.key_count, *(self.argument(item[1:]) for _ in range(self.key_count))]
            elif item == "weights":
                words += self.random.choices((1, 2, -1, 0, 0.5), k=self.key_count)
            else:
                words.append(self.argument(item) if item.islower() else item)
        return words

    def argument(self, kind):
        pick, between = self.random.choice, self.random.randint
        if kind in KEYS:
            return pick(KEYS[kind] if self.random.random() < 0.95 else ALL_KEYS)
        match kind:
            case "key":
                return pick(ALL_KEYS)
            case "scored":
                return self.argument(pick(("zset", "zset", "set")))
            case "member":
                return pick(MEMBERS)
            case "value":
                return pick((pick(MEMBERS), between(-99, 99), self.random.randbytes(between(1, 20))))
            case "digits":
                return between(0, 12)
            case "integer":
                return pick(EXTREMES) if self.random.random() < 0.1 else between(-300, 300)
            case "fraction":
                return between(-400, 400) / 8
            case "index":
                return pick((0, -1, between(-5, 5), between(-70, 70)))
            case "count":
                return pick((1, 2, between(0, 8), between(0, 50)))
            case "offset":
                return pick((between(0, 20), between(0, 3_000)))
            case "width":
                return pick(("i64", "u63", "i1", "u8", f"i{between(1, 64)}", f"u{between(1, 63)}"))
            case "field":
                return pick((0, between(0, 70), f"#{between(0, 9)}"))
            case "database":
                return pick((0, *DATABASES))
            case "counter":
                return pick(COUNTERS)
            case "group":
                return pick((b"g", b"g", b"g", b"", LONG))
            case "consumer":
                return pick((b"a", b"b", b"", b"\xff" * 700))
            case "idle":
                # Each value that a claim can set is far from every threshold, or has reached it.
                return pick((0, 0, 0, 10**8, 10**9))
            case "timeout":
                return "0.002"
            case "pattern":
                return pick(("*", "m*", "?", "m[1-3]?", "[^m]*", "*1", "z\\*\\[", "long*", "w_?", b"\xff*"))
            case "lookup":
                return pick(("#", "w_*", "w_*->m1", "none*"))
            case "script":
                return pick(grammar.LUA)
            case "digest":
                return hashlib.sha1(pick(grammar.LUA).encode()).hexdigest()
            case "seconds" | "millis" | "date" | "date_millis":
                return self.time(kind)
        return self.position(kind)

    def time(self, kind):
        if self.random.random() < 0.08:
            return self.random.choice((0, -1))
        seconds = self.random.randint(1, 100_000) * 10_000
        return {
            "seconds": seconds,
            "millis": seconds * 1_000,
            "date": FIXED_DATES + seconds,
            "date_millis": (FIXED_DATES + seconds) * 1_000 + self.random.randrange(1_000),
        }[kind]

    def position(self, kind):
        """A place in a sorted set or stream."""
        pick, between = self.random.choice, self.random.randint
        match kind:
            case "score" if self.has_equal_scores:
                return 0
            case "score":
                special = ("inf", "-inf", "0.1", "1e30", "-2.5e-7", "9007199254740993")
                return pick(special) if self.random.random() < 0.05 else pick((between(-9, 9), between(-99, 99) / 4))
            case "bound":
                return pick(("-inf", "+inf", between(-12, 12), f"({between(-12, 12)}", between(-99, 99) / 4))
            case "lex":
                return pick((b"-", b"+", b"[" + pick(MEMBERS), b"(" + pick(MEMBERS)))
            case "new_id":
                self.clock += between(0, 1)
                return pick((f"{self.clock}-*", f"{self.clock}-*", f"{self.clock}-{between(0, 2)}", self.clock))
            case "last_id":
                self.clock += 1
                return f"{self.clock}-99"
            case "id":
                return pick((f"{between(0, self.clock)}-{between(0, 1)}", between(0, self.clock)))
            case "id_bound":
                return pick(("-", "+", self.position("id"), f"({self.position('id')}"))
        raise ValueError(f"the grammar has an unknown kind of argument: {kind}")
