package kvd;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.GetOption;
import io.grpc.Status;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import org.junit.jupiter.api.Test;

class WriteTest extends ClientFixture {
    private static final Status FENCED = Status.FAILED_PRECONDITION
            .withDescription("kvd: the lock is not held with this token");

    @Test
    void everyWriteHasTheFenceAndItsRejectionIsALoss() throws Exception {
        for (String method : List.of("Put", "DeleteRange", "Txn")) {
            first().handle(method, call -> call.end(FENCED));
            Lock lock = kvd().lock("ä +:");
            assertFails(LockLostException.class, switch (method) {
                case "Put" -> inThread(() -> lock.put("key", "value"));
                case "DeleteRange" -> inThread(() -> lock.delete("key"));
                default -> lock.txn().commit();
            });
            assertEquals("%C3%A4%20%2B%3A:5", first().next(method).header("kvd-fence"));
            assertFalse(lock.isHeld());
        }
    }

    @Test
    void aWriteInDoubtKeepsItsIdAndOnlyAStoredResultEndsTheDoubt() throws Exception {
        first().hang("Put");
        var outcomes = Map.of(
                Status.PERMISSION_DENIED, UnknownOutcomeException.class,
                Status.ABORTED.withDescription("kvd: the request ID has expired"),
                UnknownOutcomeException.class,
                Status.NOT_FOUND, RejectedException.class);
        for (var outcome : outcomes.entrySet()) {
            var put = kvd().etcd().getKVClient().put(KEY, KEY);
            var ids = new HashSet<String>();
            Status reset = Status.RESOURCE_EXHAUSTED; // gRPC's code for ENHANCE_YOUR_CALM
            for (Status status : List.of(reset, NO_LEADER, outcome.getKey())) {
                var attempt = first().next("Put");
                ids.add(Objects.requireNonNull(attempt.header("kvd-request-id")));
                attempt.end(status);
            }
            assertEquals(1, ids.size());
            assertFails(outcome.getValue(), put);
        }
    }

    @Test
    void anInterruptIsAnUnknownOutcomeOnlyAfterTheWriteWasSent() throws Exception {
        Lock lock = kvd().lock("a");
        Thread writer = Thread.currentThread();
        first().handle("Put", call -> writer.interrupt());
        assertThrows(UnknownOutcomeException.class, () -> lock.put("key", "sent"));
        assertThrows(InterruptedException.class, () -> lock.put("key", "not sent"));
        assertEquals(1, first().calls("Put").size());
    }

    @Test
    void aTransactionWithoutWritesIsNeverReportedAsApplied() {
        first().handle("Txn", call -> call.end(
                Status.RESOURCE_EXHAUSTED.withDescription("kvd: the reply is larger")));
        assertFails(RejectedException.class,
                kvd().etcd().getKVClient().txn().Then(Op.get(KEY, GetOption.DEFAULT)).commit());
    }

    @Test
    void closingTheClientEndsCallsAndWaits() throws Exception {
        first().hang("Put");
        first().hang("Acquire");
        var put = kvd().etcd().getKVClient().put(KEY, KEY);
        var waiter = inThread(() -> kvd().lock("a", LONG));
        first().next("Put");
        first().next("Acquire");
        kvd().close();
        assertFails(UnknownOutcomeException.class, put);
        assertFails(LockLostException.class, waiter);
        first().next("LeaseRevoke");
    }
}
