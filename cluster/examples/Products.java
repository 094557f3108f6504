// A cached query, an expiring item and a counter, with spymemcached:
//     java -cp /usr/share/java/spymemcached.jar Products.java

import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import net.spy.memcached.AddrUtil;
import net.spy.memcached.ConnectionFactoryBuilder;
import net.spy.memcached.ConnectionFactoryBuilder.Protocol;
import net.spy.memcached.MemcachedClient;

public final class Products {
    private final Map<Integer, String> database = new HashMap<>(Map.of(7, "tea"));
    private final MemcachedClient cache;

    private Products(MemcachedClient cache) {
        this.cache = cache;
    }

    String product(int id) {
        String found = (String) cache.get("product:" + id);
        if (found == null) {
            System.out.println("asking the database");
            found = database.get(id);
            cache.set("product:" + id, 300, found);
        }
        return found;
    }

    void rename(int id, String name) throws Exception {
        database.put(id, name);
        // Wait for the acknowledgment: after it, no node returns the old name.
        cache.delete("product:" + id).get();
    }

    public static void main(String[] arguments) throws Exception {
        // This address needs no login. docs/clients.md has the lines for an application's gateway.
        String address = Objects.requireNonNullElse(System.getenv("MEMCACHE_SERVERS"), "localhost:11211");
        MemcachedClient cache = new MemcachedClient(
            new ConnectionFactoryBuilder().setProtocol(Protocol.BINARY).setOpTimeout(2_000).setMaxReconnectDelay(1).build(),
            AddrUtil.getAddresses(address));

        Products products = new Products(cache);
        System.out.println(products.product(7));
        System.out.println(products.product(7));
        products.rename(7, "green tea");
        System.out.println(products.product(7));

        cache.set("offer", 1, "half price").get();
        while (cache.get("offer") != null) {
            Thread.sleep(100);
        }
        System.out.println("the offer is over");

        // Creates the counter with the value 1 if it is missing.
        for (int visit = 0; visit < 2; visit++) {
            System.out.println("visitor " + cache.incr("visitors", 1, 1));
        }
        cache.shutdown();
    }
}
