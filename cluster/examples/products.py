"""A cached query, an expiring item and a counter, with pymemcache: python3 products.py"""

import os
import time

from pymemcache import PooledClient, serde

# This address needs no login. docs/clients.md has the lines for an application's gateway. Without
# `default_noreply=False`, a write returns before it is acknowledged, and other clients can still read the old value.
cache = PooledClient(
    os.environ.get("MEMCACHE_SERVERS", "localhost:11211"),
    connect_timeout=1,
    timeout=2,
    default_noreply=False,
    serde=serde.pickle_serde,
)
database = {7: "tea"}


def product(number):
    key = f"product:{number}"
    found = cache.get(key)
    if found is None:
        print("asking the database")
        found = database[number]
        # Unlike `set`, `add` does not raise while the cluster has no quorum.
        cache.add(key, found, expire=300)
    return found


def rename(number, name):
    database[number] = name
    cache.delete(f"product:{number}")


print(product(7))
print(product(7))
rename(7, "green tea")
print(product(7))

cache.set("offer", "half price", expire=1)
while cache.get("offer"):
    time.sleep(0.1)
print("the offer is over")

cache.add("visitors", 0)
for _ in range(2):
    print("visitor", cache.incr("visitors", 1))
