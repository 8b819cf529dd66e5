# Prints the results that long_clients.py expects of every client. The arguments are a host and a port.
require "json"
require "redis"

Encoding.default_external = Encoding::UTF_8
redis, subscriber = Array.new(2) { Redis.new(host: ARGV[0], port: ARGV[1].to_i, db: 2, timeout: 120) }
redis.set("greeting", "héllo", ex: 600)
redis.hset("hash", a: 1, b: 2)
redis.zadd("scores", 0.1, "a")
redis.rpush("jobs", %w[first second])
message = nil
subscriber.subscribe("news") do |on|
  on.subscribe { redis.publish("news", "extra") }
  on.message do |_, text|
    message = text
    subscriber.unsubscribe
  end
end
redis.watch("n")
puts JSON.generate(
  transaction: redis.multi { |queued| [queued.incr("n"), queued.incrby("n", 2)] },
  string: redis.get("greeting"),
  hash: redis.hgetall("hash"),
  score: redis.zscore("scores", "a"),
  job: redis.blpop("jobs")[1],
  script: redis.eval("return redis.call('incr', KEYS[1])", keys: ["n"]),
  message: message
)
