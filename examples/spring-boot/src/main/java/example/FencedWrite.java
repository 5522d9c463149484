package example;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.SECONDS;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.support.Observers;
import java.io.InputStream;
import org.springframework.http.ResponseEntity;
import org.springframework.web.bind.annotation.PutMapping;
import org.springframework.web.bind.annotation.RestController;

/** Writes /app/result only under the lock /app/jobs. After an exception the outcome is unknown. */
@RestController
class FencedWrite {
    private static final ByteSequence LOCK = ByteSequence.from("/app/jobs", UTF_8);
    private static final ByteSequence KEY = ByteSequence.from("/app/result", UTF_8);
    private static final long TTL_SECONDS = 10;
    private static final long TIMEOUT_SECONDS = 15; // jetcd's calls have no timeout of their own

    private final Client client;

    FencedWrite(Client client) {
        this.client = client;
    }

    @PutMapping("/")
    ResponseEntity<String> put(InputStream body) throws Exception {
        var leases = client.getLeaseClient();
        long lease = leases.grant(TTL_SECONDS).get(TIMEOUT_SECONDS, SECONDS).getID();
        try (var renewals = leases.keepAlive(lease, Observers.observer(response -> {}))) {
            return write(lease, body)
                    ? ResponseEntity.ok("written")
                    : ResponseEntity.status(409).body("nothing was written");
        } finally {
            leases.revoke(lease); // releases the lock; if that fails, the lease expires
        }
    }

    private boolean write(long lease, InputStream body) throws Exception {
        var lock = client.getLockClient().lock(LOCK, lease).get(TIMEOUT_SECONDS, SECONDS).getKey();
        var held = client.getKVClient().get(lock).get(TIMEOUT_SECONDS, SECONDS).getKvs();
        if (held.isEmpty()) {
            return false;
        }
        long token = held.get(0).getCreateRevision(); // the fencing token

        var value = ByteSequence.from(body.readAllBytes()); // the work, which may take long

        return client.getKVClient().txn()
                .If(new Cmp(lock, Cmp.Op.EQUAL, CmpTarget.createRevision(token)))
                .Then(Op.put(KEY, value, PutOption.DEFAULT))
                .commit().get(TIMEOUT_SECONDS, SECONDS).isSucceeded();
    }
}
