import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.KV;
import io.etcd.jetcd.Txn;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.vertx.core.json.JsonObject;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.FutureTask;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.Semaphore;
import kvd.Kvd;
import kvd.Lock;
import kvd.LockBusyException;
import kvd.LockLostException;
import kvd.RejectedException;
import kvd.ReplyLostException;
import kvd.UnavailableException;
import kvd.UnknownOutcomeException;

/** Runs commands through the Java library (see drivers.py). Those without a lock use jetcd. */
final class Driver {
    private static final Map<Class<?>, String> ERRORS = Map.of(
            LockBusyException.class, "busy", LockLostException.class, "lost",
            UnknownOutcomeException.class, "unknown", ReplyLostException.class, "applied",
            UnavailableException.class, "timeout", InterruptedException.class, "timeout",
            RejectedException.class, "rejected", IllegalArgumentException.class, "rejected");

    private final Kvd kvd;
    private final Map<String, Lock> locks = new HashMap<>();
    private final Map<String, String> mirror = new ConcurrentHashMap<>();
    private final BlockingQueue<List<Object>> events = new LinkedBlockingQueue<>();

    private Driver(Kvd kvd) {
        this.kvd = kvd;
    }

    private static Duration time(JsonObject command, String field, double otherwise) {
        return Duration.ofMillis((long) (command.getDouble(field, otherwise) * 1000));
    }

    private static ByteSequence bytes(String text) {
        return ByteSequence.from(text, UTF_8);
    }

    private Object run(JsonObject command) throws Exception {
        String key = command.getString("key");
        Lock lock = locks.get(command.getString("lock"));
        kvd.setTimeout(Duration.ofSeconds(60));
        switch (command.getString("op")) {
            case "lock":
                return acquire(key, command);
            case "crowd":
                for (int i = 0; i < command.getInteger("count"); i++) {
                    new Thread(new FutureTask<>(() -> {
                        kvd.lock(key, time(command, "ttl", 30)).close();
                        return null;
                    })).start();
                }
                return null;
            case "unlock":
                lock.close();
                return null;
            case "check":
                lock.check();
                return null;
            case "lost":
                var lost = new CountDownLatch(1);
                lock.onLost(lost::countDown);
                return lost.await(time(command, "timeout", 60).toMillis(), MILLISECONDS);
            case "busy":
                Thread.sleep(time(command, "period", 0).toMillis());
                return null;
            case "block":
                return block(bytes(key));
            case "watch", "mirror":
                return watch(bytes(key), command.getLong("revision", 1L));
            case "mirrored":
                return mirror.get(key);
            case "events":
                var found = new ArrayList<>();
                while (found.size() < command.getInteger("count")) {
                    found.add(events.take());
                }
                return found;
            case "renew":
                var leases = kvd.etcd().getLeaseClient();
                return leases.keepAliveOnce(leases.grant(60).get().getID()).get().getTTL();
            case "close":
                kvd.close();
                return null;
            case "threads":
                var group = Thread.currentThread().getThreadGroup();
                return Thread.getAllStackTraces().keySet().stream()
                        .filter(one -> one.getThreadGroup() == group).map(Thread::getName).toList();
            default:
                kvd.setTimeout(time(command, "timeout", 60));
                return access(command.getString("op"), lock, key, command.getString("value", ""));
        }
    }

    private long acquire(String name, JsonObject command) throws Exception {
        System.setProperty("user.name", command.getString("owner", "driver"));
        Duration ttl = time(command, "ttl", 30);
        if (command.containsKey("timeout")) {
            keys().get(bytes(name)).get(); // the start of the JVM does not count
        }
        var task = new FutureTask<>(() -> command.containsKey("wait")
                ? kvd.tryLock(name, time(command, "wait", 0), ttl) : kvd.lock(name, ttl));
        var waiter = new Thread(task);
        waiter.start();
        waiter.join(time(command, "timeout", 0).toMillis());
        waiter.interrupt();
        locks.put(command.getString("lock"), task.get());
        return task.get().token();
    }

    private KV keys() {
        return kvd.etcd().getKVClient();
    }

    private Object access(String op, Lock lock, String key, String value) throws Exception {
        switch (op) {
            case "get":
                return lock != null ? lock.get(key).orElse(null)
                        : keys().get(bytes(key)).get().getKvs().stream()
                                .map(found -> found.getValue().toString()).findAny().orElse(null);
            case "put":
                return lock != null ? lock.put(key, value)
                        : keys().put(bytes(key), bytes(value)).get().getHeader().getRevision();
            case "delete":
                return lock != null ? lock.delete(key) ? 1 : 0
                        : keys().delete(bytes(key)).get().getDeleted();
            case "create", "rewrite":
                Txn txn = lock != null ? lock.txn() : keys().txn();
                if (op.equals("create")) {
                    txn.If(new Cmp(bytes(key), Cmp.Op.EQUAL, CmpTarget.version(0)));
                } else { // the response contains the value eight times
                    Op get = Op.get(bytes(key), GetOption.DEFAULT);
                    Collections.nCopies(8, get).forEach(txn::Then);
                }
                txn.Then(Op.put(bytes(key), bytes(value), PutOption.DEFAULT));
                var done = txn.commit().get();
                return done.isSucceeded() ? done.getHeader().getRevision() : 0;
            default:
                throw new UnsupportedOperationException(op);
        }
    }

    private Void watch(ByteSequence prefix, long revision) {
        var options = WatchOption.builder().isPrefix(true).withRevision(revision).build();
        kvd.etcd().getWatchClient().watch(prefix, options, response -> {
            for (var event : response.getEvents()) {
                String key = event.getKeyValue().getKey().toString();
                String value = event.getKeyValue().getValue().toString();
                mirror.put(key, value);
                events.add(List.of(event.getKeyValue().getModRevision(), key, value));
            }
        });
        return null;
    }

    /** Returns once a watch listener is stuck. */
    private Void block(ByteSequence key) {
        var stuck = new CompletableFuture<Void>();
        var options = WatchOption.builder().withCreateNotify(true).build();
        kvd.etcd().getWatchClient().watch(key, options, response -> {
            stuck.complete(null);
            new Semaphore(0).acquireUninterruptibly();
        });
        return stuck.join();
    }

    private JsonObject answer(String line) {
        try {
            return new JsonObject().put("result", run(new JsonObject(line)));
        } catch (Exception e) {
            Throwable cause = e;
            while (!ERRORS.containsKey(cause.getClass()) && cause.getCause() != null) {
                cause = cause.getCause();
            }
            return new JsonObject().put("error", ERRORS.getOrDefault(cause.getClass(), "crash"))
                    .put("text", cause.toString());
        }
    }

    /** A login directory with the test's endpoints and links to its files, beside their own. */
    private static Path login(String[] args) throws IOException {
        Path parent = Path.of(args[2]).getParent().getParent();
        Path directory = Files.createTempDirectory(parent, "java");
        Files.writeString(directory.resolve("renewal.json"),
                new JsonObject().put("endpoints", args[0]).encode());
        int next = 2;
        for (String name : List.of("ca.crt", "client.crt", "client.key")) {
            Files.createSymbolicLink(directory.resolve(name), Path.of(args[next++]));
        }
        return directory;
    }

    public static void main(String[] args) throws IOException {
        var driver = new Driver(
                args.length == 2 ? Kvd.connectPlaintext(args[0]) : Kvd.connect(login(args)));
        new BufferedReader(new InputStreamReader(System.in, UTF_8)).lines()
                .forEach(line -> System.out.println(driver.answer(line)));
        System.exit(0);
    }
}
