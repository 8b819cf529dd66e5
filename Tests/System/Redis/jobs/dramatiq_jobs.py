import dramatiq
import job_support
from dramatiq.brokers.redis import RedisBroker

broker = RedisBroker(url=job_support.URL)
dramatiq.set_broker(broker)
actor = dramatiq.actor(job_support.record_run)

if __name__ == "__main__":
    job_support.main(actor.send, lambda: broker.do_qsize("default"))
