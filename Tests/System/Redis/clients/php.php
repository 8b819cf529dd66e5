<?php
// Prints the results that long_clients.py expects of every client, and the content of a PHP session.
// The arguments are a host and a port.
ini_set("session.save_handler", "redis");
ini_set("session.save_path", "tcp://$argv[1]:$argv[2]?database=3");
ini_set("redis.session.locking_enabled", "1");
session_start();
$_SESSION["user"] = "ada";
session_write_close();
$_SESSION = [];
session_start();

$redis = new Redis();
$redis->connect($argv[1], (int) $argv[2]);
$redis->select(2);
$redis->set("greeting", "héllo", ["ex" => 600]);
$redis->hMSet("hash", ["a" => 1, "b" => 2]);
$redis->zAdd("scores", 0.1, "a");
$redis->rPush("jobs", "first", "second");
$redis->watch("n");
echo json_encode([
    "transaction" => $redis->multi()->incr("n")->incrBy("n", 2)->exec(),
    "string" => $redis->get("greeting"),
    "hash" => $redis->hGetAll("hash"),
    "score" => $redis->zScore("scores", "a"),
    "job" => $redis->blPop(["jobs"], 0)[1],
    "script" => $redis->eval("return redis.call('incr', KEYS[1])", ["n"], 1),
    "session" => $_SESSION["user"],
]);
