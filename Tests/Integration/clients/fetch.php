<?php
// fetch.py for PHP's Memcached: a process for each thread, and a new connection for each web request.

function answer($test, string $address, string $verb, string $key, string $row = ''): string
{
    $cache = new Memcached();
    foreach (explode(',', $address) as $server) {
        [$host, $port] = explode(':', $server);
        $cache->addServer($host, (int) $port);
    }
    if ($verb === 'set') {
        return $cache->set($key, $row) ? 'stored' : "error {$cache->getResultMessage()}";
    }
    $value = $verb === 'fetch' ? $cache->get($key) : $cache->delete($key);
    if ($value === false && $cache->getResultCode() !== Memcached::RES_NOTFOUND) {
        return "error {$cache->getResultMessage()}";
    }
    if ($verb === 'delete') {
        return 'deleted';
    }
    if ($value === false) {
        fwrite($test, "query\n");
        $value = trim(fgets($test));
        if (!$cache->set($key, $value)) {
            return "error {$cache->getResultMessage()}";
        }
    }
    return "value $value";
}

ini_set('default_socket_timeout', '-1');
for ($thread = 0; $thread < (int) $argv[3]; $thread++) {
    if (pcntl_fork() === 0) {
        $test = stream_socket_client("tcp://127.0.0.1:$argv[2]", timeout: 60);
        $address = trim(fgets($test));
        while (($line = fgets($test)) !== false) {
            fwrite($test, answer($test, $address, ...explode(' ', trim($line))) . "\n");
        }
        exit;
    }
}
while (pcntl_wait($status) > 0);
