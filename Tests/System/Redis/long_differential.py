"""More and longer random programs."""

from support import Case


class DifferentialTests(Case):
    def test_default_pages(self):
        self.assert_like_redis(self.start().redis(), range(100, 108), 2_000)

    def test_small_pages(self):
        for size, seeds in ((64, range(108, 116)), (256, range(116, 120))):
            cluster = self.start(environment={"TEST_REDIS_PAGE_BYTES": str(size)})
            self.assert_like_redis(cluster.redis(), seeds, 2_000)
