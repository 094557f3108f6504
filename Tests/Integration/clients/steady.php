<?php
// steady.py for PHP's Memcached: with one persistent object, or with a new one for each cycle as for each web request.

function connect(?string $persistentId, array $addresses): Memcached
{
    $cache = new Memcached($persistentId);
    if ($cache->getServerList()) {
        return $cache;
    }
    if (getenv('MEMCACHE_USERNAME')) {
        $cache->setOption(Memcached::OPT_BINARY_PROTOCOL, true);
        $cache->setSaslAuthData(getenv('MEMCACHE_USERNAME'), getenv('MEMCACHE_PASSWORD'));
    }
    foreach ($addresses as $address) {
        [$host, $port] = explode(':', $address);
        $cache->addServer($host, (int) $port);
    }
    return $cache;
}

$persistentId = $argv[1] === 'php-persistent' ? 'steady' : null;
$addresses = array_slice($argv, 2);
$prefix = 'steady:' . getmypid() . ':';
connect($persistentId, $addresses)->set("{$prefix}0", 'value');
for ($cycle = 0; ; ) {
    [$input, $none] = [[STDIN], null];
    if (stream_select($input, $none, $none, 0, 50000)) {
        break;
    }
    $cache = connect($persistentId, $addresses);
    $old = $prefix . $cycle++;
    $results = [$cache->get($old), $cache->set($prefix . $cycle, 'value'), $cache->delete($old), $cache->get($old)];
    if ($results !== ['value', true, true, false] || $cache->getResultCode() !== Memcached::RES_NOTFOUND) {
        echo 'FAILED ', json_encode($results), " {$cache->getResultMessage()}\n";
    }
    unset($cache);
    echo "ready\n";
}
echo "cycles $cycle\n";
