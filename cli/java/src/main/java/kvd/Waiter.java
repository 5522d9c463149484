package kvd;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import com.google.protobuf.ByteString;
import io.etcd.jetcd.api.KeyValue;
import io.grpc.Status;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Semaphore;

/** Waits for one lock on the application's thread, and keeps its position through failovers. */
final class Waiter {
    static final long FOREVER = Long.MAX_VALUE;
    private static final long PAUSE_MS = 100;
    private static final long VERIFY_MS = 1000;
    private static final long VERIFY_TIMEOUT_MS = 3000;
    private static final String HOST = hostName();

    private final Hold hold;
    private final Calls calls;
    private final StreamPool pool;
    private final Semaphore reads; // shared, so that waiters do not crowd out other calls
    private final long until; // when the member ends the wait
    private final long deadline; // when the client stops expecting its answer
    private boolean hasWaited;
    private KeyValue position = KeyValue.getDefaultInstance(); // as last seen in the queue

    Waiter(Hold hold, Calls calls, StreamPool pool, Semaphore reads, long until) {
        this.hold = hold;
        this.calls = calls;
        this.pool = pool;
        this.reads = reads;
        this.until = until;
        deadline = until == FOREVER ? FOREVER : calls.deadline() + waitMs();
    }

    private long waitMs() {
        return until == FOREVER ? -1 : Math.max(0, until - Threads.now());
    }

    void acquire() throws InterruptedException, LockBusyException {
        Message reply = attempt();
        while (reply == null) {
            Thread.sleep(PAUSE_MS);
            verifyPosition();
            reply = attempt();
        }
        if (!reply.flag(Field.ACQUIRE_RESPONSE_ACQUIRED)) {
            Message owner =
                    reply.message(Field.ACQUIRE_RESPONSE_HOLDER).message(Field.LOCK_HOLD_OWNER);
            throw new LockBusyException("the lock " + hold.name() + " is held by " + nameOf(owner));
        }
        long token = reply.number(Field.ACQUIRE_RESPONSE_TOKEN);
        if (hasWaited && token != position.getCreateRevision()) {
            checkNotRemoved(calls.deadline());
        }
        while (hold.isAlive() && !hold.hasMargin()) {
            Thread.sleep(PAUSE_MS);
        }
        hold.grant(token);
        hold.check();
    }

    /**
     * Returns null if another attempt should follow. The call has no deadline and is never
     * canceled, because either would give up the position.
     */
    private Message attempt() throws InterruptedException {
        checkWaiting();
        var reserved = pool.reserve(FOREVER);
        var reply = reserved.thenCompose(slot -> slot.connection()
                .call(Connection.ACQUIRE, request(), Connection.NO_TIMEOUT)
                .whenComplete((result, error) -> slot.release().run()));
        try {
            var settled = CompletableFuture.anyOf(reply, hold.ended());
            while (!Threads.await(settled, Math.min(VERIFY_MS, deadline - Threads.now()))) {
                checkWaiting();
                verifyPosition();
            }
            hold.check();
            return Message.of(reply.get());
        } catch (ExecutionException e) {
            Status status = Status.fromThrowable(e);
            Status.Code code = status.getCode();
            if (code == Status.Code.ABORTED && waitMs() == 0) {
                return Message.EMPTY; // the wait has expired on another member
            } else if (code == Status.Code.ABORTED || code == Status.Code.NOT_FOUND) {
                hold.lose(Failure.describe(status));
                hold.check();
            } else if (!Failure.of(status).isTemporary()) {
                throw new RejectedException(status);
            }
            return null;
        } finally {
            reserved.cancel(false);
        }
    }

    private void checkWaiting() {
        hold.check();
        if (Threads.now() >= deadline) {
            throw new UnavailableException("no member answered the request for the lock "
                    + hold.name() + " in time");
        }
    }

    private ByteString request() {
        var owner = Message.EMPTY.with(Field.LOCK_OWNER_OWNER, System.getProperty("user.name", ""))
                .with(Field.LOCK_OWNER_HOST, HOST)
                .with(Field.LOCK_OWNER_PID, ProcessHandle.current().pid());
        return Message.EMPTY.with(Field.ACQUIRE_REQUEST_NAME, hold.name())
                .with(Field.ACQUIRE_REQUEST_LEASE, hold.lease())
                .with(Field.ACQUIRE_REQUEST_HOLD, Hold.ID)
                .with(Field.ACQUIRE_REQUEST_OWNER, owner.bytes())
                .with(Field.ACQUIRE_REQUEST_WAIT_MS, waitMs()).bytes();
    }

    /** A repeated Acquire would put a waiter back that an operator has removed meanwhile. */
    private void verifyPosition() throws InterruptedException {
        hasWaited = true;
        if (!reads.tryAcquire(PAUSE_MS, MILLISECONDS)) {
            return;
        }
        long limit = Math.min(deadline, Threads.now() + VERIFY_TIMEOUT_MS);
        try {
            KeyValue found = hold.findKey(
                    calls.run(Calls.Request.read(Calls.RANGE, hold.rangeRequest()), limit));
            long token = found.getCreateRevision();
            if (waitMs() != 0 && (token == 0 || token != position.getCreateRevision())) {
                checkNotRemoved(limit);
                position = token == 0 ? position : found;
            }
        } catch (UnavailableException e) {
            // The next verification, or that of the grant, makes up for this one.
        } finally {
            reads.release();
        }
    }

    /**
     * A key that a restore or a proxy has removed may queue again. The cluster records only the
     * last forced release, so any that is newer than the vanished position counts.
     */
    private void checkNotRemoved(long limit) throws InterruptedException {
        var request = Calls.Request.read(Calls.INSPECT, hold.inspectRequest());
        Message forced = Message.of(calls.run(request, limit))
                .message(Field.LOCK_INSPECT_RESPONSE_LAST_FORCED);
        long since = Message.of(position.getValue()).number(Field.LOCK_RECORD_SINCE_MS);
        if (forced.message(Field.FORCED_RELEASE_HOLD).number(Field.LOCK_HOLD_LEASE) == hold.lease()
                || since != 0 && forced.number(Field.FORCED_RELEASE_AT_MS) >= since) {
            hold.lose("another client removed it from the queue");
        }
        hold.check();
    }

    private static String nameOf(Message owner) {
        if (owner.equals(Message.EMPTY)) {
            return "another client";
        }
        String name = owner.text(Field.LOCK_OWNER_OWNER) + " on "
                + owner.text(Field.LOCK_OWNER_HOST) + ", pid " + owner.number(Field.LOCK_OWNER_PID);
        return name.replaceAll("\\p{Cc}", "?");
    }

    /** InetAddress.getLocalHost would wait for DNS. */
    private static String hostName() {
        try {
            return Files.readString(Path.of("/proc/sys/kernel/hostname")).strip();
        } catch (IOException e) {
            return System.getenv().getOrDefault("COMPUTERNAME", "");
        }
    }
}
