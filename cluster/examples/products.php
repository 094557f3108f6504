<?php
// A cached query, an expiring item and a counter, with php-memcached: php products.php
declare(strict_types=1);

// This address needs no login. docs/clients.md has the lines for an application's gateway.
[$host, $port] = explode(':', getenv('MEMCACHE_SERVERS') ?: 'localhost:11211');
$cache = new Memcached();
$cache->setOptions([
    Memcached::OPT_BINARY_PROTOCOL => true,
    Memcached::OPT_TCP_NODELAY => true,
    Memcached::OPT_CONNECT_TIMEOUT => 1_000,
    Memcached::OPT_POLL_TIMEOUT => 2_000,
    Memcached::OPT_RETRY_TIMEOUT => 1,
]);
$cache->addServer($host, (int) $port);

$database = [7 => 'tea'];

function product(int $id): string
{
    global $cache, $database;
    $found = $cache->get("product:$id");
    if ($cache->getResultCode() !== Memcached::RES_SUCCESS) {
        echo "asking the database\n";
        $found = $database[$id];
        $cache->set("product:$id", $found, 300);
    }
    return $found;
}

function rename_product(int $id, string $name): void
{
    global $cache, $database;
    $database[$id] = $name;
    $cache->delete("product:$id");
}

echo product(7), "\n";
echo product(7), "\n";
rename_product(7, 'green tea');
echo product(7), "\n";

$cache->set('offer', 'half price', 1);
while ($cache->get('offer') !== false) {
    usleep(100_000);
}
echo "the offer is over\n";

// Creates the counter with the value 1 if it is missing. This needs the binary protocol.
for ($visit = 0; $visit < 2; $visit++) {
    echo 'visitor ', $cache->increment('visitors', 1, 1), "\n";
}
