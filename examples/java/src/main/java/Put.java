import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import java.nio.file.Path;
import kvd.Kvd;

/**
 * Writes a key with jetcd over mutual TLS, with a directory from kvctl login --dir.
 *
 * <pre>java -cp 'target/classes:target/lib/*' Put /etc/app/kvd KEY VALUE</pre>
 */
public final class Put {
    public static void main(String[] args) throws Exception {
        if (args.length != 3) {
            System.err.println("usage: Put LOGIN_DIR KEY VALUE");
            System.exit(2);
        }
        try (Kvd kvd = Kvd.connect(Path.of(args[0]))) {
            kvd.etcd().getKVClient()
                    .put(ByteSequence.from(args[1], UTF_8), ByteSequence.from(args[2], UTF_8))
                    .get();
        }
    }

    private Put() {}
}
