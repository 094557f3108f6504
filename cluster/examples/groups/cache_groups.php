<?php
// Invalidates groups of keys with php-memcached. See docs/groups.md.
declare(strict_types=1);

/** Returns the cached result of $query, unless one of the groups was invalidated since. */
function fetch_in_groups(Memcached $cache, string $key, array $groups, int $seconds, callable $query): mixed
{
    $names = array_map(fn ($group) => "group:$group", $groups);
    $found = $cache->getMulti([$key, ...$names]) ?: [];
    // The tokens must be from before the query.
    $tokens = [];
    foreach ($names as $name) {
        $new = bin2hex(random_bytes(8));
        $tokens[] = $found[$name] ?? ($cache->add($name, $new) ? $new : ($cache->get($name) ?: $new));
    }
    if (($found[$key]['tokens'] ?? null) === $tokens) {
        return $found[$key]['value'];
    }
    $value = $query();
    $cache->set($key, ['tokens' => $tokens, 'value' => $value], $seconds);
    return $value;
}

/** Call it after the commit. */
function invalidate_group(Memcached $cache, string $group): void
{
    if (!$cache->delete("group:$group") && $cache->getResultCode() !== Memcached::RES_NOTFOUND) {
        throw new RuntimeException("could not invalidate $group: {$cache->getResultMessage()}");
    }
}

/**
 * Removes the keys that begin with $prefix, within OPT_PREFIX_KEY. Throws unless they are gone.
 * $login is "USER PASSWORD", if the port needs one.
 */
function flush_prefix(Memcached $cache, string $prefix, ?string $login = null): void
{
    $key = $cache->getOption(Memcached::OPT_PREFIX_KEY) . $prefix;
    if ($prefix === '' || preg_match('/[\x00-\x20]/', $key)) {
        throw new InvalidArgumentException('the prefix is empty, or has a space or a control character');
    }
    ['host' => $host, 'port' => $port] = $cache->getServerList()[0];
    $socket = @stream_socket_client($host[0] === '/' ? "unix://$host" : "tcp://$host:$port", $code, $error, 10)
        ?: throw new RuntimeException("could not flush $key: $error");
    stream_set_timeout($socket, 10);
    $ask = function (string $request, string $expected) use ($socket, $key): void {
        fwrite($socket, "$request\r\n");
        if (($reply = trim((string) fgets($socket))) !== $expected) {
            throw new RuntimeException("could not flush $key: $reply");
        }
    };
    if ($login !== null) {
        $ask('set login 0 0 ' . strlen($login) . "\r\n$login", 'STORED');
    }
    $ask("flush_prefix $key", 'OK');
}
