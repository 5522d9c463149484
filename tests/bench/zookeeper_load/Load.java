// Loads ZooKeeper through its asynchronous client until the input ends. For each line of input,
// it prints the results since the previous line as JSON.
//
//     java -Dconnections=N -Dstreams=N -Dkeys=N -Dsize=N -Dwatchers=N Load.java MODE SERVERS
//
// put    setData of a random key
// get    sync and getData of a random key, sent together
// watch  a write is done when it is acknowledged and all watchers of its key are notified; the
//        watchers, on connections of their own, share one key or divide many; events are counted
// lock   ZooKeeper's lock recipe on one name: acquire and release

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Locale;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.zookeeper.AddWatchMode;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException.Code;
import org.apache.zookeeper.Watcher.Event.EventType;
import org.apache.zookeeper.Watcher.Event.KeeperState;
import org.apache.zookeeper.ZooDefs.Ids;
import org.apache.zookeeper.ZooKeeper;

public class Load {
    static final int CONNECTIONS = Integer.getInteger("connections");
    static final int STREAMS = Integer.getInteger("streams", 1);
    static final int KEYS = Integer.getInteger("keys");
    static final int WATCHERS = Integer.getInteger("watchers", 0);
    static final byte[] VALUE = new byte[Integer.getInteger("size")];
    static final int SESSION_MS = 10_000;
    static final int IN_FLIGHT = 256; // during the setup
    static final String LOCK = "/lock-" + ProcessHandle.current().pid();
    static final Results results = new Results();

    static class Results {
        long[] latencies = new long[1 << 16];
        int n;
        long done;
        long errors;
        long began = System.nanoTime();
        long last = began;
        long longestPause;

        synchronized void add(boolean ok, long started, int count) {
            long now = System.nanoTime();
            if (!ok) {
                errors++;
                return;
            }
            if (n == latencies.length) {
                latencies = Arrays.copyOf(latencies, 2 * n);
            }
            latencies[n++] = now - started;
            done += count;
            longestPause = Math.max(longestPause, now - last);
            last = now;
        }

        synchronized String take() {
            long now = System.nanoTime();
            Arrays.sort(latencies, 0, n);
            String json = String.format(Locale.ROOT,
                "{\"done\":%d,\"errors\":%d,\"per_second\":%f,\"p50_us\":%d,\"p99_us\":%d,"
                    + "\"p999_us\":%d,\"longest_pause_us\":%d}",
                done, errors, done * 1e9 / (now - began), micros(0.5), micros(0.99), micros(0.999),
                Math.max(longestPause, now - last) / 1000);
            done = errors = longestPause = n = 0;
            began = last = System.nanoTime();
            return json;
        }

        long micros(double share) {
            return latencies[(int) (n * share)] / 1000;
        }
    }

    static String key(int number) {
        return "/key-" + number;
    }

    static String anyKey() {
        return key(ThreadLocalRandom.current().nextInt(KEYS));
    }

    static List<ZooKeeper> connect(String servers, int count) throws Exception {
        Semaphore connected = new Semaphore(0);
        List<ZooKeeper> clients = new ArrayList<>();
        for (int i = 0; i < count; i++) {
            clients.add(new ZooKeeper(servers, SESSION_MS, event -> {
                if (event.getState() == KeeperState.SyncConnected) {
                    connected.release();
                }
            }));
        }
        require(connected.tryAcquire(count, 120, TimeUnit.SECONDS), "connect");
        return clients;
    }

    static void require(boolean holds, String what) {
        if (!holds) {
            System.err.println("Load: cannot " + what);
            Runtime.getRuntime().halt(1);
        }
    }

    static void fill(ZooKeeper client) throws Exception {
        Semaphore room = new Semaphore(IN_FLIGHT);
        for (int i = 0; i < KEYS; i++) {
            room.acquire();
            client.create(key(i), VALUE, Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT,
                (rc, path, context, name) -> {
                    require(rc == 0 || rc == Code.NODEEXISTS.intValue(), "create " + path);
                    room.release();
                }, null);
        }
        room.acquire(IN_FLIGHT);
        client.create(LOCK, null, Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT);
    }

    static void put(ZooKeeper client) {
        long started = System.nanoTime();
        client.setData(anyKey(), VALUE, -1, (rc, path, context, stat) -> {
            results.add(rc == 0, started, 1);
            if (client.getState().isAlive()) {
                put(client);
            }
        }, null);
    }

    static void get(ZooKeeper client) {
        long started = System.nanoTime();
        String key = anyKey();
        CompletableFuture<Integer> synced = new CompletableFuture<>();
        client.sync(key, (rc, path, context) -> synced.complete(rc), null);
        client.getData(key, false, (rc, path, context, data, stat) -> {
            boolean ok = rc == 0 && synced.getNow(-1) == 0 && data.length == VALUE.length;
            results.add(ok, started, 1);
            get(client);
        }, null);
    }

    // Writes the keys whose number has its own number as the remainder.
    static class Writer {
        static final int EVENTS = KEYS == 1 ? WATCHERS : 1;
        final AtomicInteger missing = new AtomicInteger();
        final ZooKeeper client;
        final int first;
        int number;
        volatile long started;

        Writer(ZooKeeper client, int first) {
            this.client = client;
            this.first = number = first;
        }

        void write() {
            number = number + CONNECTIONS < KEYS ? number + CONNECTIONS : first;
            started = System.nanoTime();
            missing.set(EVENTS + 1);
            client.setData(key(number), VALUE, -1, (rc, path, context, stat) -> {
                require(rc == 0, "write " + path);
                arrive();
            }, null);
        }

        void arrive() {
            if (missing.decrementAndGet() == 0) {
                results.add(true, started, EVENTS);
                write();
            }
        }
    }

    static void watch(List<ZooKeeper> clients, List<ZooKeeper> watchers) throws Exception {
        List<Writer> writers = new ArrayList<>();
        clients.forEach(client -> writers.add(new Writer(client, writers.size())));
        Semaphore room = new Semaphore(IN_FLIGHT);
        for (int i = 0; i < Math.max(KEYS, WATCHERS); i++) {
            Writer writer = writers.get(i % KEYS % CONNECTIONS);
            room.acquire();
            watchers.get(i % WATCHERS).addWatch(key(i % KEYS), event -> {
                if (event.getType() == EventType.NodeDataChanged) {
                    writer.arrive();
                }
            }, AddWatchMode.PERSISTENT, (rc, path, context) -> {
                require(rc == 0, "watch " + path);
                room.release();
            }, null);
        }
        room.acquire(IN_FLIGHT);
        writers.forEach(Writer::write);
    }

    static void lock(ZooKeeper client) {
        long started = System.nanoTime();
        client.create(LOCK + "/", null, Ids.OPEN_ACL_UNSAFE, CreateMode.EPHEMERAL_SEQUENTIAL,
            (rc, path, context, own) -> {
                require(rc == 0, "join the queue");
                awaitTurn(client, own, started);
            }, null);
    }

    static void awaitTurn(ZooKeeper client, String own, long started) {
        client.getChildren(LOCK, false, (rc, path, context, queue) -> {
            require(rc == 0, "read the queue");
            Collections.sort(queue);
            int place = queue.indexOf(own.substring(LOCK.length() + 1));
            if (place == 0) {
                client.delete(own, -1, (deleted, name, unused) -> {
                    results.add(deleted == 0, started, 1);
                    lock(client);
                }, null);
                return;
            }
            client.getData(LOCK + "/" + queue.get(place - 1), event -> {
                if (event.getType() == EventType.NodeDeleted) {
                    awaitTurn(client, own, started);
                }
            }, (found, name, unused, data, stat) -> {
                if (found != 0) {
                    awaitTurn(client, own, started);
                }
            }, null);
        }, null);
    }

    public static void main(String[] arguments) throws Exception {
        List<ZooKeeper> clients = connect(arguments[1], CONNECTIONS);
        fill(clients.get(0));
        for (ZooKeeper client : clients) { // its server may not have the new keys yet
            CompletableFuture<Integer> synced = new CompletableFuture<>();
            client.sync("/", (rc, path, context) -> synced.complete(rc), null);
            require(synced.get() == 0, "sync");
        }
        for (int i = 0; i < STREAMS; i++) {
            switch (arguments[0]) {
                case "put" -> clients.forEach(Load::put);
                case "get" -> clients.forEach(Load::get);
                case "lock" -> clients.forEach(Load::lock);
                case "watch" -> watch(clients, connect(arguments[1], WATCHERS));
                default -> require(false, "run the mode " + arguments[0]);
            }
        }
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        while (input.readLine() != null) {
            System.out.println(results.take());
        }
        Runtime.getRuntime().halt(0);
    }
}
