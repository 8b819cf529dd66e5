// Prints the results that long_clients.py expects of every client. The arguments are a host and a port.
const { createClient } = require("redis");

async function main() {
  const redis = createClient({ url: `redis://${process.argv[2]}:${process.argv[3]}/2` });
  const subscriber = redis.duplicate();
  await Promise.all([redis.connect(), subscriber.connect()]);
  await redis.set("greeting", "héllo", { EX: 600 });
  await redis.hSet("hash", { a: "1", b: "2" });
  await redis.zAdd("scores", { score: 0.1, value: "a" });
  await redis.rPush("jobs", ["first", "second"]);
  let deliver;
  const message = new Promise((resolve) => (deliver = resolve));
  await subscriber.subscribe("news", deliver);
  await redis.publish("news", "extra");
  await redis.watch("n");
  console.log(JSON.stringify({
    transaction: await redis.multi().incr("n").incrBy("n", 2).exec(),
    string: await redis.get("greeting"),
    hash: await redis.hGetAll("hash"),
    score: await redis.zScore("scores", "a"),
    job: (await redis.blPop("jobs", 0)).element,
    script: await redis.eval("return redis.call('incr', KEYS[1])", { keys: ["n"] }),
    message: await message,
  }));
  await Promise.all([redis.quit(), subscriber.quit()]);
}

main();
