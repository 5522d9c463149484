package kvd;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.protobuf.ByteString;
import io.etcd.jetcd.ByteSequence;
import io.grpc.Status;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Timeout;

/** A client of two fake members, which is connected to the first. */
@Timeout(60)
abstract class ClientFixture {
    static final ByteSequence KEY = ByteSequence.from("key", UTF_8);
    static final Duration LONG = Duration.ofMinutes(10);
    static final Status NO_LEADER = Status.UNAVAILABLE.withDescription("etcdserver: no leader");

    private final FakeMember first = new FakeMember();
    private final FakeMember second = new FakeMember();
    private Kvd kvd;

    FakeMember first() {
        return first;
    }

    FakeMember second() {
        return second;
    }

    Kvd kvd() {
        return kvd;
    }

    @BeforeEach
    void connect() throws InterruptedException {
        second.handle("MemberList", call -> call.end(NO_LEADER));
        kvd = Kvd.connectPlaintext(first.endpoint() + "," + second.endpoint());
        kvd.lock("connected", LONG).close();
        first.next("LeaseRevoke");
        List.of("LeaseGrant", "Acquire", "Release").forEach(method -> first.calls(method).clear());
    }

    @AfterEach
    void disconnect() throws InterruptedException {
        kvd.close();
        first.stop();
        second.stop();
    }

    /** From now on, only the second member passes probes. */
    void failOver() {
        second.answer("MemberList", ByteString.EMPTY);
        first.handle("MemberList", call -> call.end(NO_LEADER));
    }

    static <T> Future<T> inThread(Callable<T> work) {
        var task = new FutureTask<>(work);
        new Thread(task).start();
        return task;
    }

    static void assertFails(Class<? extends Exception> expected, Future<?> future) {
        Throwable error = assertThrows(ExecutionException.class, future::get);
        while (!(error instanceof KvdException) && error.getCause() != null) {
            error = error.getCause();
        }
        assertInstanceOf(expected, error);
    }

    static void await(BooleanSupplier condition) throws InterruptedException {
        while (!condition.getAsBoolean()) {
            Thread.sleep(10);
        }
    }

    static void awaitLoss(Lock lock, String reason) throws InterruptedException {
        var lost = new CountDownLatch(1);
        lock.onLost(lost::countDown);
        lost.await();
        String message = assertThrows(LockLostException.class, lock::check).getMessage();
        assertTrue(message.contains(reason), message);
    }
}
