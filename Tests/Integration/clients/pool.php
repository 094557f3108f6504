<?php
// pool.py for PHP's Memcached, with a new connection for each request.

while (($line = fgets(STDIN)) !== false) {
    [$verb, $key, $value] = explode(' ', trim($line));
    $cache = new Memcached();
    $cache->setOptions([
        Memcached::OPT_LIBKETAMA_COMPATIBLE => true,
        Memcached::OPT_CONNECT_TIMEOUT => 2000,
        Memcached::OPT_POLL_TIMEOUT => 2000,
    ]);
    $cache->addServers(array_map(fn ($address) => explode(':', $address), array_slice($argv, 2)));
    $result = match ($verb) {
        'get' => $cache->get($key),
        'set' => $cache->set($key, $value, 3600),
        'add' => $cache->add($key, $value, 3600),
        'incr' => $cache->increment($key),
        'delete' => $cache->delete($key),
    };
    echo match ($cache->getResultCode()) {
        Memcached::RES_SUCCESS => $result === true ? 'ok' : $result,
        Memcached::RES_NOTFOUND, Memcached::RES_NOTSTORED => 'none',
        default => "error {$cache->getResultMessage()}",
    }, "\n";
    $cache->quit();
}
