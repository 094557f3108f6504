import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.UncheckedIOException;
import java.net.Socket;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.Map;
import net.spy.memcached.AddrUtil;
import net.spy.memcached.MemcachedClient;

/** fetch.py for spymemcached. The threads of one address share a client, which has one connection. */
public final class Fetch {
    private static final Map<String, MemcachedClient> caches = new HashMap<>();

    private static synchronized MemcachedClient cache(String address) throws IOException {
        if (!caches.containsKey(address)) {
            caches.put(address, new MemcachedClient(AddrUtil.getAddresses(address)));
        }
        return caches.get(address);
    }

    private static void serve(int port) {
        try (var test = new Socket("127.0.0.1", port)) {
            var lines = new BufferedReader(new InputStreamReader(test.getInputStream()));
            var cache = cache(lines.readLine());
            for (String line = lines.readLine(); line != null; line = lines.readLine()) {
                String key = line.split(" ")[1];
                String answer = "deleted";
                try {
                    if (line.startsWith("fetch ")) {
                        Object value = cache.get(key);
                        if (value == null) {
                            test.getOutputStream().write("query\n".getBytes());
                            value = lines.readLine();
                            cache.set(key, 0, value).get();
                        }
                        answer = "value " + value;
                    } else {
                        cache.delete(key).get();
                    }
                } catch (Exception problem) {
                    answer = "error " + problem.getClass().getName();
                }
                test.getOutputStream().write((answer + "\n").getBytes());
            }
        } catch (IOException problem) {
            throw new UncheckedIOException(problem);
        }
    }

    public static void main(String[] arguments) throws InterruptedException {
        var threads = new ArrayList<Thread>();
        for (int index = 0; index < Integer.parseInt(arguments[2]); index++) {
            threads.add(new Thread(() -> serve(Integer.parseInt(arguments[1]))));
            threads.get(index).start();
        }
        for (var thread : threads) {
            thread.join();
        }
        caches.values().forEach(MemcachedClient::shutdown);
    }
}
