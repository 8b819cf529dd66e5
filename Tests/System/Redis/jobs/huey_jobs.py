import huey
import job_support

app = huey.RedisHuey("jobs", url=job_support.URL)
task = app.task()(job_support.record_run)

if __name__ == "__main__":
    job_support.main(task, lambda: app.pending_count() + app.scheduled_count())
