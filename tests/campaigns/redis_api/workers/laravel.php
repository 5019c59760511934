<?php
// Laravel's Cache::lock and RateLimiter as a worker of workers.py.
require "Illuminate/Cache/autoload.php";
require "Illuminate/Redis/autoload.php";
require "Predis/autoload.php";
require __DIR__ . "/serve.php";

use Illuminate\Cache\{RateLimiter, RedisStore, Repository};
use Illuminate\Redis\RedisManager;

// Laravel's default driver is phpredis, but it supports Sentinel only with Predis.
function connect(string $setup, array $ports): Repository
{
    if ($setup == "sentinel") {
        $urls = array_map(fn ($port) => "tcp://127.0.0.1:$port", $ports);
        $options = ["replication" => "sentinel", "service" => "mymaster", "parameters" => ["database" => 1]];
        $redis = new RedisManager(null, "predis", ["default" => $urls, "options" => $options]);
    } else {
        $server = ["host" => "127.0.0.1", "port" => $ports[0], "database" => 1];
        $redis = new RedisManager(null, "phpredis", ["default" => $server]);
    }
    return new Repository(new RedisStore($redis));
}

serve([
    "lock" => fn ($cache, $key, $token) => $cache->lock($key, TTL, $token)->get(),
    "unlock" => fn ($cache, $key, $token) => $cache->restoreLock($key, $token)->release(),
    "hit" => fn ($cache, $key) => (new RateLimiter($cache))->hit($key, TTL) <= (int) getenv("LIMIT"),
]);
