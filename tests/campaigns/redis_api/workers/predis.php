<?php
// Predis as a worker of workers.py.
require "Predis/autoload.php";
require __DIR__ . "/serve.php";

function connect(string $setup, array $ports): Predis\Client
{
    $urls = array_map(fn ($port) => "tcp://127.0.0.1:$port?timeout=5&read_write_timeout=5", $ports);
    if ($setup != "sentinel") {
        return new Predis\Client($urls[0], ["parameters" => ["database" => 1]]);
    }
    $parameters = ["database" => 1, "timeout" => 5, "read_write_timeout" => 5];
    $options = ["replication" => "sentinel", "service" => "mymaster", "parameters" => $parameters];
    $client = new Predis\Client($urls, $options);
    // A resent command could count twice.
    $client->getConnection()->setRetryLimit(0);
    // Transactions need a plain connection.
    return new Predis\Client($client->getConnection()->getMaster());
}

serve([
    "add" => function ($client, $key) {
        $client->watch($key);
        $count = (int) $client->get($key);
        $client->multi();
        $client->set($key, $count + 1);
        return (bool) $client->exec();
    },
    "lock" => fn ($client, $key, $token) => (bool) $client->set($key, $token, "NX", "EX", TTL),
    "unlock" => fn ($client, $key, $token) => (bool) $client->eval(getenv("RELEASE"), 1, $key, $token),
]);
