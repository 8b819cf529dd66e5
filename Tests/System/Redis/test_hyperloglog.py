"""A HyperLogLog can move between Redis and a listener in both directions, and keeps counting."""

from support import SharedCase, reference


class HyperLogLogTests(SharedCase):
    def test_values_move_between_the_servers(self):
        servers = [self.redis, self.connect(reference().address)]
        servers[1].call("FLUSHALL")
        total = 0
        # The value is sparse up to about 1,600 elements.
        for count in (0, 1, 20, 500, 1_000, 100, 100, 100, 5_000, 20_000):
            elements = [b"%d" % number + b"\xff" * (number % 19) for number in range(total, total + count)]
            total += count
            commands = [("PFADD", "h", *elements), ("PFMERGE", "m", "h"), ("STRLEN", "h"), ("STRLEN", "m")]
            commands += [("PFADD", "h", *elements[:9]), ("PFCOUNT", "h"), ("PFCOUNT", "m", "h", "absent")]
            ours, theirs = (server.pipeline(commands) for server in servers)
            self.assertEqual(ours, theirs, total)
            self.assertAlmostEqual(ours[-1], total, delta=total * 0.03)
            values = [server.call("GET", "h") for server in servers]
            self.assertEqual(values[0][16:], values[1][16:], total)
            for server, value in zip(servers, reversed(values), strict=True):
                self.assertEqual(server.pipeline([("SET", "h", value), ("PFCOUNT", "h")]), ["OK", ours[-1]])

    def test_corrupt_values_give_the_errors_of_redis(self):
        servers = [self.redis, self.connect(reference().address)]
        sparse = b"HYLL\x01" + bytes(10) + b"\x80"
        values = (b"", sparse[:15], sparse, sparse + b"\x7f\xfe", sparse + b"\x7f\xff\x80", b"HYLL" + bytes(99))
        for value in (*values, b"HYLL\x02" + sparse[5:] + b"\x7f\xff"):
            commands = [("SET", "h", value), ("PFCOUNT", "h"), ("PFCOUNT", "h", "h"), ("PFMERGE", "out", "h")]
            self.assertEqual(*(server.pipeline(commands) for server in servers), value)
