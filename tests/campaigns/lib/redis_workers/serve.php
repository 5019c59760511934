<?php
// The loop of a PHP worker. As in a web request, an error ends its connection.

function serve(array $actions): void
{
    global $argv;
    $client = null;
    while ($line = fgets(STDIN)) {
        [$action, $token] = explode(" ", trim($line));
        try {
            $client ??= connect($argv[1], array_map("intval", array_slice($argv, 2)));
            echo $actions[$action]($client, $token) ? "yes\n" : "no\n";
        } catch (Exception $error) {
            $client = null;
            echo "error ", json_encode($error->getMessage()), "\n";
        }
    }
}
