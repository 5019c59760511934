<?php
// The loop of a PHP worker. As in a web request, an error ends its connection.

define("TTL", (int) getenv("TTL"));

function serve(array $actions): void
{
    global $argv;
    $client = null;
    while ($line = fgets(STDIN)) {
        [$action, $key, $token] = explode(" ", trim($line));
        try {
            $client ??= connect($argv[2], array_map("intval", array_slice($argv, 3)));
            echo $actions[$action]($client, $key, $token) ? "yes\n" : "no\n";
        } catch (Exception $error) {
            $client = null;
            echo "error ", json_encode($error->getMessage()), "\n";
        }
    }
}
