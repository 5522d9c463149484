import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.support.CloseableClient;
import io.etcd.jetcd.support.Observers;
import java.io.BufferedReader;
import java.io.InputStreamReader;

/**
 * Writes a key only while it holds a lock: if the program was paused for so long that another client
 * now holds the lock, it changes nothing.
 *
 * <pre>echo VALUE | java -cp 'target/classes:target/lib/*' Fenced http://127.0.0.1:2379 LOCK KEY</pre>
 */
public final class Fenced {
    private static final long TTL_SECONDS = 10;

    public static void main(String[] args) throws Exception {
        if (args.length != 3) {
            System.err.println("usage: Fenced ENDPOINT LOCK KEY");
            System.exit(2);
        }
        try (Client client = Client.builder().endpoints(args[0]).build()) {
            long lease = client.getLeaseClient().grant(TTL_SECONDS).get().getID();

            try (CloseableClient alive =
                    client.getLeaseClient().keepAlive(lease, Observers.observer(answer -> {}))) {
                write(client, lease, bytes(args[1]), bytes(args[2]));
            } finally {
                client.getLeaseClient().revoke(lease).get();
            }
        }
    }

    private static void write(Client client, long lease, ByteSequence name, ByteSequence key)
            throws Exception {
        ByteSequence lock = client.getLockClient().lock(name, lease).get().getKey();

        // The fencing token: later holders have larger ones. Pass it to external systems too.
        long token = client.getKVClient().get(lock).get().getKvs().get(0).getCreateRevision();
        System.out.println("token " + token);

        // The work, which may take long.
        String value = new BufferedReader(new InputStreamReader(System.in, UTF_8)).readLine();

        boolean written = client.getKVClient().txn()
                .If(new Cmp(lock, Cmp.Op.EQUAL, CmpTarget.createRevision(token)))
                .Then(Op.put(key, bytes(value), PutOption.DEFAULT))
                .commit().get().isSucceeded();
        if (!written) {
            throw new IllegalStateException("the lock " + name + " was lost, nothing was written");
        }
        System.out.println("written");
    }

    private static ByteSequence bytes(String text) {
        return ByteSequence.from(text, UTF_8);
    }

    private Fenced() {}
}
