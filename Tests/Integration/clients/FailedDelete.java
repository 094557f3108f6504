import java.net.SocketAddress;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.atomic.AtomicInteger;
import net.spy.memcached.AddrUtil;
import net.spy.memcached.ConnectionFactoryBuilder;
import net.spy.memcached.ConnectionObserver;
import net.spy.memcached.MemcachedClient;

/** Deletes and reads a key with spymemcached. Prints whether the delete succeeded, and how many connections it cost. */
public final class FailedDelete {
    public static void main(String[] arguments) throws Exception {
        var protocol = ConnectionFactoryBuilder.Protocol.valueOf(arguments[0]);
        var factory = new ConnectionFactoryBuilder().setProtocol(protocol).setOpTimeout(20000).setDaemon(true);
        var cache = new MemcachedClient(factory.build(), AddrUtil.getAddresses(arguments[1]));
        var lost = new AtomicInteger();
        cache.addObserver(new ConnectionObserver() {
            public void connectionEstablished(SocketAddress address, int attempts) {}

            public void connectionLost(SocketAddress address) {
                lost.incrementAndGet();
            }
        });
        boolean isDeleted;
        try {
            isDeleted = cache.delete("key").get();
        } catch (ExecutionException problem) {
            isDeleted = false;
        }
        cache.get("key");
        System.out.println(isDeleted + " " + lost.get());
        cache.shutdown();
    }
}
