import java.io.IOException;
import java.util.Arrays;
import net.spy.memcached.AddrUtil;
import net.spy.memcached.ConnectionFactoryBuilder;
import net.spy.memcached.MemcachedClient;
import net.spy.memcached.auth.AuthDescriptor;
import net.spy.memcached.auth.PlainCallbackHandler;

/** steady.py for spymemcached. */
public final class Steady {
    public static void main(String[] arguments) throws Exception {
        var builder = new ConnectionFactoryBuilder();
        String user = System.getenv("MEMCACHE_USERNAME");
        if (user != null) {
            var login = new PlainCallbackHandler(user, System.getenv("MEMCACHE_PASSWORD"));
            builder.setProtocol(ConnectionFactoryBuilder.Protocol.BINARY);
            builder.setAuthDescriptor(new AuthDescriptor(new String[] {"PLAIN"}, login));
        }
        var addresses = AddrUtil.getAddresses(Arrays.asList(arguments).subList(1, arguments.length));
        var cache = new MemcachedClient(builder.build(), addresses);
        var input = new Thread(() -> {
            try {
                System.in.readAllBytes();
            } catch (IOException problem) {
                System.out.println("FAILED " + problem);
            }
        });
        input.start();
        String prefix = "steady:" + ProcessHandle.current().pid() + ":";
        cache.set(prefix + 0, 0, "value").get();
        int cycle = 0;
        for (input.join(50); input.isAlive(); input.join(50)) {
            String old = prefix + cycle++;
            try {
                // Without short-circuiting, so that a miss does not skip the writes.
                if (!"value".equals(cache.get(old)) | !cache.set(prefix + cycle, 0, "value").get()
                        | !cache.delete(old).get() | cache.get(old) != null) {
                    System.out.println("FAILED wrong answer");
                }
            } catch (Exception problem) {
                System.out.println("FAILED " + problem);
            }
            System.out.println("ready");
        }
        System.out.println("cycles " + cycle);
        cache.shutdown();
    }
}
