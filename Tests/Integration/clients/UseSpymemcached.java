// spymemcached: text and binary. The conversation is that of rounds.py.

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Date;
import java.util.Deque;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Random;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import java.util.stream.Collectors;
import net.spy.memcached.AddrUtil;
import net.spy.memcached.CASResponse;
import net.spy.memcached.CASValue;
import net.spy.memcached.ConnectionFactoryBuilder;
import net.spy.memcached.ConnectionFactoryBuilder.Protocol;
import net.spy.memcached.MemcachedClient;
import net.spy.memcached.MemcachedClientIF;
import net.spy.memcached.auth.AuthDescriptor;
import net.spy.memcached.auth.PlainCallbackHandler;
import net.spy.memcached.transcoders.SerializingTranscoder;

public final class UseSpymemcached {
    // Longer than the 5 s after which a node that finds nobody to answer gives up by itself.
    static final int ANSWER_SECONDS = 10;
    // Of one second to live, and of what a busy machine adds.
    static final int EXPIRY_SECONDS = 8;

    interface Feature {
        void run(MemcachedClientIF writer, MemcachedClientIF reader, String key) throws Exception;
    }

    static final class Wrong extends Exception {
        Wrong(String text) {
            super(text);
        }
    }

    static final Map<String, Feature> FEATURES = new HashMap<>();
    static boolean binary;

    static {
        FEATURES.put("values", (writer, reader, key) -> {
            List<Object> values = List.of("text", "ünïcode", "", 12, 1L << 40, 1.5, true, new Date(7), List.of(1, "a"));
            for (Object value : values) {
                String one = key + ":" + value.getClass().getSimpleName() + value.toString().length();
                same(writer.set(one, 0, value).get(), true);
                same(reader.get(one), value);
            }
            byte[] bytes = {0, '\r', '\n', 'E', 'N', 'D', '\r', '\n', -1};
            same(writer.set(key + ":bytes", 0, bytes).get(), true);
            same(Arrays.equals((byte[]) reader.get(key + ":bytes"), bytes), true);
            same(reader.get(key + ":absent"), null);
        });
        FEATURES.put("sizes", (writer, reader, key) -> {
            for (int size : new int[] {1, 1_000, 20_000, 1_040_000}) {
                byte[] value = new byte[size];
                new Random(size).nextBytes(value);
                same(writer.set(key + ":" + size, 0, value).get(), true);
                same(Arrays.equals((byte[]) reader.get(key + ":" + size), value), true);
            }
        });
        FEATURES.put("packed", (writer, reader, key) -> {
            // Longer than what the library compresses by itself.
            String text = "a line that is there many times\n".repeat(3_000);
            same(writer.set(key, 0, text).get(), true);
            same(reader.get(key), text);
        });
        FEATURES.put("multi", (writer, reader, key) -> {
            Map<String, Object> wanted = new LinkedHashMap<>();
            List<Future<Boolean>> stored = new ArrayList<>();
            for (int number = 0; number < 60; number++) {
                wanted.put(key + ":" + number, "value " + number);
                stored.add(writer.set(key + ":" + number, 0, "value " + number));
            }
            for (Future<Boolean> one : stored) {
                same(one.get(), true);
            }
            List<String> keys = new ArrayList<>(wanted.keySet());
            keys.add(key + ":absent");
            same(reader.getBulk(keys), wanted);
            // Several gets at once, which the library makes one of.
            List<Future<Object>> found = keys.stream().map(reader::asyncGet).collect(Collectors.toList());
            for (int number = 0; number < keys.size(); number++) {
                same(found.get(number).get(), wanted.get(keys.get(number)));
            }
        });
        FEATURES.put("add", (writer, reader, key) -> {
            same(writer.add(key, 0, "first").get(), true);
            same(reader.add(key, 0, "second").get(), false);
            same(writer.get(key), "first");
        });
        FEATURES.put("replace", (writer, reader, key) -> {
            same(writer.replace(key, 0, "nothing to replace").get(), false);
            same(writer.set(key, 0, "first").get(), true);
            same(reader.replace(key, 0, "second").get(), true);
            same(writer.get(key), "second");
        });
        FEATURES.put("append", (writer, reader, key) -> {
            same(writer.append(key, "nothing to append to").get(), false);
            same(writer.set(key, 0, "b").get(), true);
            same(reader.append(key, "c").get(), true);
            same(writer.prepend(key, "a").get(), true);
            same(reader.get(key), "abc");
        });
        FEATURES.put("cas", (writer, reader, key) -> {
            same(reader.gets(key), null);
            same(writer.cas(key, 7, "nothing to change"), CASResponse.NOT_FOUND);
            same(writer.set(key, 0, "first").get(), true);
            CASValue<Object> found = reader.gets(key);
            same(found.getValue(), "first");
            same(writer.cas(key, found.getCas(), "second"), CASResponse.OK);
            same(reader.cas(key, found.getCas(), "third"), CASResponse.EXISTS);
            same(reader.get(key), "second");
        });
        FEATURES.put("incr", (writer, reader, key) -> {
            same(writer.incr(key + ":absent", 1), -1L);
            same(writer.incr(key, 1, 8), 8L);
            same(reader.incr(key, 5, 8), 13L);
            same(writer.decr(key, 4), 9L);
            same(reader.decr(key, 20), 0L);
            same(writer.asyncIncr(key, 1_000_000).get(), 1_000_000L);
        });
        FEATURES.put("touch", (writer, reader, key) -> {
            same(writer.touch(key, 100).get(), false);
            same(writer.set(key, 0, "value").get(), true);
            same(reader.touch(key, 100).get(), true);
            same(writer.get(key), "value");
        });
        FEATURES.put("gat", (writer, reader, key) -> {
            same(writer.getAndTouch(key, 100), null);
            same(writer.set(key, 0, "value").get(), true);
            same(reader.getAndTouch(key, 100).getValue(), "value");
        });
        FEATURES.put("delete", (writer, reader, key) -> {
            same(writer.set(key, 0, "value").get(), true);
            same(reader.delete(key).get(), true);
            same(writer.get(key), null);
            same(reader.delete(key).get(), false);
        });
        FEATURES.put("deletes", (writer, reader, key) -> {
            List<String> keys = new ArrayList<>();
            for (int number = 0; number < 30; number++) {
                keys.add(key + ":" + number);
            }
            for (String one : keys) {
                same(writer.set(one, 0, "value").get(), true);
            }
            for (Future<Boolean> one : keys.stream().limit(20).map(reader::delete).collect(Collectors.toList())) {
                same(one.get(), true);
            }
            same(writer.getBulk(keys).size(), 10);
        });
        FEATURES.put("expiry", (writer, reader, key) -> {
            same(writer.set(key + ":set", 1, "value").get(), true);
            same(writer.set(key + ":touch", 1_000, "value").get(), true);
            same(reader.touch(key + ":touch", 1).get(), true);
            same(writer.set(key + ":kept", 1_000, "value").get(), true);
            eventually("misses", () -> reader.getBulk(key + ":set", key + ":touch").isEmpty());
            same(reader.get(key + ":kept"), "value");
        });
        FEATURES.put("stats", (writer, reader, key) -> {
            Map<String, String> found = writer.getStats().values().iterator().next();
            for (String name : List.of("pid", "uptime", "curr_items", "bytes", "limit_maxbytes", "get_hits")) {
                same(found.get(name).matches("\\d+"), true);
            }
            same(writer.getStats("settings").values().iterator().next().containsKey("maxbytes"), true);
        });
        FEATURES.put("version", (writer, reader, key) -> {
            for (MemcachedClientIF one : List.of(writer, reader)) {
                same(one.getVersions().values().iterator().next().matches("\\d+\\.\\d+\\.\\d+"), true);
            }
        });
        FEATURES.put("flush", (writer, reader, key) -> {
            same(writer.set(key, 0, "before").get(), true);
            same(reader.flush().get(), true);
            same(writer.get(key), null);
            same(writer.set(key, 0, "after").get(), true);
            same(reader.get(key), "after");
        });
    }

    static void same(Object found, Object expected) throws Wrong {
        if (!Objects.equals(found, expected)) {
            throw new Wrong("found " + brief(found) + ", expected " + brief(expected));
        }
    }

    static void eventually(String expected, BooleanSupplier check) throws Exception {
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(EXPIRY_SECONDS);
        while (!check.getAsBoolean()) {
            if (System.nanoTime() > deadline) {
                throw new Wrong("expected " + expected + " within " + EXPIRY_SECONDS + " s");
            }
            Thread.sleep(50);
        }
    }

    static String brief(Object value) {
        String text = value instanceof byte[] ? ((byte[]) value).length + " bytes"
            : value instanceof Object[] ? Arrays.toString((Object[]) value)
            : String.valueOf(value);
        return text.length() <= 100 ? text : text.substring(0, 60) + "… (" + text.length() + " characters)";
    }

    /** A library that keeps what it was asked and what it gave. */
    static MemcachedClientIF told(MemcachedClient library, String name, Deque<String> calls) {
        return (MemcachedClientIF) Proxy.newProxyInstance(
            UseSpymemcached.class.getClassLoader(),
            new Class<?>[] {MemcachedClientIF.class},
            (proxy, method, arguments) -> {
                String asked = Arrays.stream(arguments == null ? new Object[0] : arguments)
                    .map(UseSpymemcached::brief)
                    .collect(Collectors.joining(", ", name + "." + method.getName() + "(", ")"));
                try {
                    Object given = method.invoke(library, arguments);
                    calls.add(asked + (given instanceof Future ? "" : " gave " + brief(given)));
                    return given;
                } catch (InvocationTargetException problem) {
                    calls.add(asked + " raised " + problem.getCause());
                    throw problem.getCause();
                }
            });
    }

    static MemcachedClient connect(String address) throws Exception {
        ConnectionFactoryBuilder builder = new ConnectionFactoryBuilder()
            .setProtocol(binary ? Protocol.BINARY : Protocol.TEXT)
            .setOpTimeout(TimeUnit.SECONDS.toMillis(ANSWER_SECONDS))
            .setTranscoder(new SerializingTranscoder(2_000_000));
        String user = System.getenv("MEMCACHE_USERNAME");
        if (user != null) {
            PlainCallbackHandler login = new PlainCallbackHandler(user, System.getenv("MEMCACHE_PASSWORD"));
            builder.setAuthDescriptor(new AuthDescriptor(new String[] {"PLAIN"}, login));
        }
        MemcachedClient library = new MemcachedClient(builder.build(), AddrUtil.getAddresses(address));
        // The library never sends a getBulk that is called during the login. A get waits for the login.
        if (user != null) {
            library.get("login");
        }
        return library;
    }

    public static void main(String[] arguments) throws Exception {
        binary = arguments[0].equals("binary");
        Map<String, MemcachedClient> libraries = new HashMap<>();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.trim().split(" ");
            for (String index : List.of(words[0], words[1])) {
                if (!libraries.containsKey(index)) {
                    libraries.put(index, connect(arguments[1 + Integer.parseInt(index)]));
                }
            }
            for (String name : Arrays.asList(words).subList(3, words.length)) {
                String answer = "none";
                if (FEATURES.containsKey(name)) {
                    Deque<String> calls = new ArrayDeque<>();
                    MemcachedClientIF writer = told(libraries.get(words[0]), "writer", calls);
                    MemcachedClientIF reader = told(libraries.get(words[1]), "reader", calls);
                    try {
                        FEATURES.get(name).run(writer, reader, words[2] + ":" + name);
                        answer = "ok";
                    } catch (UnsupportedOperationException problem) {
                        answer = "none";
                    } catch (Exception problem) {
                        while (calls.size() > 3) {
                            calls.removeFirst();
                        }
                        calls.add(problem instanceof Wrong ? problem.getMessage() : problem.toString());
                        answer = "FAILED " + String.join("; ", calls).replace('\n', ' ').replace('\r', ' ');
                    }
                }
                System.out.println(name + " " + answer);
            }
            System.out.println("done");
        }
        libraries.values().forEach(MemcachedClient::shutdown);
    }
}
