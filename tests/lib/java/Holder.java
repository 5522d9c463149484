import io.etcd.jetcd.ByteSequence;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.logging.LogManager;
import kvd.Kvd;
import kvd.Lock;
import kvd.LockLostException;

/** Holds locks through the Java library, each with a lease of its own (see stalls.py). */
final class Holder {
    private static final int PARALLEL = 16;
    private static final long WRITE_PAUSE_MS = 500;

    private Holder() { }

    private static Kvd connect(String endpoints) throws IOException {
        Path parent = Path.of(System.getenv("ca_file")).getParent().getParent();
        Path login = Files.createTempDirectory(parent, "java");
        Files.writeString(login.resolve("renewal.json"), "{\"endpoints\": \"" + endpoints + "\"}");
        for (var file : Map.of("ca.crt", "ca_file", "client.crt", "cert_file",
                "client.key", "key_file").entrySet()) {
            Files.createSymbolicLink(login.resolve(file.getKey()),
                    Path.of(System.getenv(file.getValue())));
        }
        return Kvd.connect(login);
    }

    private static void report(Lock lock, String label) {
        try {
            lock.check();
        } catch (LockLostException e) {
            System.out.println("lost " + label + " " + e.getMessage());
        }
    }

    /** The fault may fail a write. */
    private static void startWriting(Kvd kvd) {
        var key = ByteSequence.from(new byte[] {'/'});
        Runnable write =
                () -> kvd.etcd().getKVClient().put(key, key).exceptionally(error -> null).join();
        Executors.newSingleThreadScheduledExecutor()
                .scheduleWithFixedDelay(write, 0, WRITE_PAUSE_MS, TimeUnit.MILLISECONDS);
    }

    public static void main(String[] args) throws Exception {
        LogManager.getLogManager().reset();
        var clients = new HashMap<String, Kvd>();
        var pool = Executors.newFixedThreadPool(PARALLEL);
        for (var orders = new Scanner(System.in); orders.hasNext();) {
            String endpoints = orders.next();
            String client = orders.next();
            int ttl = orders.nextInt();
            if (!clients.containsKey(client)) {
                clients.put(client, connect(endpoints));
            }
            int count = orders.nextInt();
            if (count == 0) {
                startWriting(clients.get(client));
            }
            var all = new ArrayList<Future<?>>();
            for (; count > 0; count--) {
                String name = client + "/" + ttl + "-" + count;
                all.add(pool.submit(() -> {
                    Lock lock = clients.get(client).lock(name, Duration.ofSeconds(ttl));
                    lock.onLost(() -> report(lock, client + " " + ttl));
                    return null;
                }));
            }
            for (Future<?> one : all) {
                one.get();
            }
            System.out.println("held");
        }
        System.exit(0);
    }
}
