<?php
// phpredis as a worker of workers.py.
require __DIR__ . "/serve.php";

function discover(array $ports): int
{
    foreach ($ports as $port) {
        try {
            if ($master = (new RedisSentinel("127.0.0.1", $port, 5, null, 0, 5))->getMasterAddrByName("mymaster")) {
                return (int) $master[1];
            }
        } catch (RedisException) {
            continue;
        }
    }
    throw new RedisException("no master");
}

function connect(string $setup, array $ports): Redis
{
    $client = new Redis();
    $client->connect("127.0.0.1", $setup == "sentinel" ? discover($ports) : $ports[0], 5, null, 0, 5);
    $client->select(1);
    return $client;
}

serve([
    "add" => function ($client, $key) {
        $client->watch($key);
        $count = (int) $client->get($key);
        return (bool) $client->multi()->set($key, $count + 1)->exec();
    },
    "lock" => fn ($client, $key, $token) => $client->set($key, $token, ["NX", "EX" => TTL]),
    "unlock" => fn ($client, $key, $token) => (bool) $client->eval(getenv("RELEASE"), [$key, $token], 1),
]);
