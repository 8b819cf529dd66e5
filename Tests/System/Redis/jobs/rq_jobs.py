import job_support
import redis
import rq

queue = rq.Queue(connection=redis.Redis.from_url(job_support.URL))

if __name__ == "__main__":
    job_support.main(
        lambda number: queue.enqueue(job_support.record_run, number),
        lambda: queue.count + queue.started_job_registry.count + queue.failed_job_registry.count,
    )
