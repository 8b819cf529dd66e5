import celery
import job_support
import redis

app = celery.Celery("celery_jobs", broker=job_support.URL, backend=job_support.URL)
task = app.task(name="record_run")(job_support.record_run)
store = redis.Redis.from_url(job_support.URL)

if __name__ == "__main__":
    job_support.main(task.delay, lambda: store.llen("celery") + store.hlen("unacked"))
