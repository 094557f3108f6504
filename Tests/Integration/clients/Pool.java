import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.util.List;
import net.spy.memcached.AddrUtil;
import net.spy.memcached.ConnectionFactoryBuilder;
import net.spy.memcached.FailureMode;
import net.spy.memcached.MemcachedClient;

/** pool.py for spymemcached. */
public final class Pool {
    private static Object answer(MemcachedClient cache, String verb, String key, String value) throws Exception {
        switch (verb) {
            case "get":
                return cache.get(key);
            case "set":
                return cache.set(key, 3600, value).get() ? "ok" : "error not stored";
            case "add":
                return cache.add(key, 3600, value).get() ? "ok" : null;
            case "incr":
                long number = cache.asyncIncr(key, 1).get();
                return number < 0 ? null : number;
            default:
                cache.delete(key).get();
                return "ok";
        }
    }

    public static void main(String[] arguments) throws IOException, InterruptedException {
        var factory = new ConnectionFactoryBuilder().setFailureMode(FailureMode.Cancel).setOpTimeout(2000);
        var addresses = AddrUtil.getAddresses(List.of(arguments).subList(1, arguments.length));
        var cache = new MemcachedClient(factory.setMaxReconnectDelay(1).build(), addresses);
        // Requests are cancelled until their server is connected.
        while (!cache.getUnavailableServers().isEmpty()) {
            Thread.sleep(10);
        }
        var lines = new BufferedReader(new InputStreamReader(System.in));
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            String[] words = line.split(" ");
            try {
                Object result = answer(cache, words[0], words[1], words[2]);
                System.out.println(result == null ? "none" : result);
            } catch (Exception problem) {
                System.out.println("error " + problem.getClass().getName());
            }
        }
        cache.shutdown();
    }
}
