import asyncio

import job_support
import redis
from taskiq_redis import RedisStreamBroker

broker = RedisStreamBroker(job_support.URL)


@broker.task(task_name="record")
def record(number):
    job_support.record_run(number)


def count_unfinished():
    (group,) = redis.Redis.from_url(job_support.URL).xinfo_groups(broker.queue_name)
    return group["pending"] + group["lag"]


if __name__ == "__main__":
    with asyncio.Runner() as runner:
        runner.run(broker.startup())
        job_support.main(lambda number: runner.run(record.kiq(number)), count_unfinished)
        runner.run(broker.shutdown())
