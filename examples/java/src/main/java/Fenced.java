import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.file.Path;
import java.util.concurrent.Callable;
import kvd.Kvd;
import kvd.Lock;

/**
 * Writes a key only while it holds a lock: if the program was paused for so long that another
 * client now holds the lock, it changes nothing.
 *
 * <pre>echo VALUE | java -cp 'target/classes:target/lib/*' Fenced /etc/app/kvd LOCK KEY</pre>
 */
public final class Fenced {
    public static void main(String[] args) throws Exception {
        if (args.length != 3) {
            System.err.println("usage: Fenced LOGIN_DIR LOCK KEY");
            System.exit(2);
        }
        try (Kvd kvd = Kvd.connect(Path.of(args[0]))) {
            write(kvd, args[1], args[2], () -> new String(System.in.readAllBytes(), UTF_8).strip());
        }
    }

    static void write(Kvd kvd, String name, String key, Callable<String> work) throws Exception {
        try (Lock lock = kvd.lock(name)) {
            // Later holders have larger fencing tokens. Pass it to external systems too.
            System.out.println("token " + lock.token());
            lock.put(key, work.call());
            System.out.println("written");
        }
    }

    private Fenced() {}
}
