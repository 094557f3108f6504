#!/usr/bin/env php
<?php
// Reads one PHP application's keys from 'henge bridge keys', so that the bridges move them. See docs/migrating.md.

const USAGE = <<<'TEXT'
usage: read-each-key.php --hashing HASHING (--prefix-key PREFIX | --keys START) HOST:PORT...

  --hashing     modula (the default of Memcached), ketama (OPT_LIBKETAMA_COMPATIBLE), or
                consistent (DISTRIBUTION_CONSISTENT, and the default of the session handler)
  --prefix-key  the application's OPT_PREFIX_KEY, or memc.sess.key. for sessions
  --keys        the start of the application's keys, if it has no OPT_PREFIX_KEY
  HOST:PORT     the application's server list, with the same names and order

TEXT;

$options = getopt('', ['hashing:', 'prefix-key:', 'keys:'], $rest);
$servers = array_slice($argv, $rest);
$prefix = $options['prefix-key'] ?? '';
$start = $options['keys'] ?? $options['prefix-key'] ?? null;
$hashing = $options['hashing'] ?? null;
if (!$servers || !is_string($start) || !is_string($prefix) || !str_starts_with($start, $prefix)
    || !in_array($hashing, ['modula', 'ketama', 'consistent'], true)) {
    fwrite(STDERR, USAGE);
    exit(2);
}

// Add any other option that changes the application's choice of a server.
$cache = new Memcached();
if ($hashing === 'ketama') {
    $cache->setOption(Memcached::OPT_LIBKETAMA_COMPATIBLE, true);
} elseif ($hashing === 'consistent') {
    $cache->setOption(Memcached::OPT_DISTRIBUTION, Memcached::DISTRIBUTION_CONSISTENT);
}
foreach ($servers as $server) {
    [$host, $port] = preg_match('/^(.+):(\d+)$/', $server, $parts) ? [$parts[1], $parts[2]] : [$server, 11211];
    $cache->addServer($host, (int) $port);
}

$counts = ['read' => 0, 'missing' => 0, 'failed' => 0];
while (($line = fgets(STDIN)) !== false) {
    $key = rtrim($line, "\n");
    if (!str_starts_with($key, $start)) {
        continue;
    }
    // libmemcached chooses the server by the key without its prefix. A value that this script cannot decode has moved too.
    @$cache->getByKey(substr($key, strlen($prefix)), $key);
    $counts[match ($cache->getResultCode()) {
        Memcached::RES_SUCCESS, Memcached::RES_PAYLOAD_FAILURE, Memcached::RES_SOME_ERRORS => 'read',
        Memcached::RES_NOTFOUND => 'missing',
        default => 'failed',
    }]++;
}
echo "{$counts['read']} read, {$counts['missing']} missing, {$counts['failed']} failed\n";
exit($counts['failed'] > 0 ? 1 : 0);
