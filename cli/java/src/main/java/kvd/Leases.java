package kvd;

import com.google.protobuf.ByteString;
import io.etcd.jetcd.api.LeaseGrantRequest;
import io.etcd.jetcd.api.LeaseGrantResponse;
import io.etcd.jetcd.api.LeaseKeepAliveRequest;
import io.etcd.jetcd.api.LeaseKeepAliveResponse;
import io.etcd.jetcd.api.LeaseRevokeRequest;
import io.grpc.Status;
import java.util.ArrayDeque;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;

/** Grants, renews and revokes the leases of locks, and verifies that held keys still exist. */
final class Leases {
    private static final int RENEWALS_PER_TTL = 3;
    private static final int ATTEMPTS_PER_TTL = 8;
    private static final long RETRY_MS = 200;
    private static final long CALL_TIMEOUT_MS = 30_000;
    private static final long VERIFY_MS = 1000;
    private static final int MAX_VERIFYING = 16; // with MAX_CALLS, below a member's 64 streams

    private final Route route;
    private final Calls calls;
    private final Threads threads;
    private final Map<Hold, Schedule> schedules = new ConcurrentHashMap<>();
    private final Set<CompletableFuture<?>> revocations = ConcurrentHashMap.newKeySet();
    private final Queue<Schedule> toVerify = new ArrayDeque<>();
    private int verifying;
    private volatile boolean closed;

    Leases(Route route, Calls calls, Threads threads) {
        this.route = route;
        this.calls = calls;
        this.threads = threads;
    }

    /** A grant that an outage has delayed may expire at any moment, so it is replaced. */
    Hold grant(String name, long ttlSeconds) throws InterruptedException {
        var request = Calls.Request.read("etcdserverpb.Lease/LeaseGrant",
                LeaseGrantRequest.newBuilder().setTTL(ttlSeconds).build().toByteString());
        long deadline = calls.deadline();
        Hold hold;
        do {
            long sent = Threads.now();
            var grant = Message.parse(LeaseGrantResponse.parser(), calls.run(request, deadline));
            hold = new Hold(name, grant, sent, threads);
        } while (Threads.now() - hold.renewed() > hold.ttlMs() / 2);
        schedules.put(hold, new Schedule(hold));
        if (closed) {
            hold.lose(Calls.CLOSED);
        }
        return hold;
    }

    /** Returns false if the cluster no longer had the hold. It cannot be interrupted. */
    boolean release(Hold hold) {
        var request = Message.EMPTY.with(Field.RELEASE_REQUEST_NAME, hold.name())
                .with(Field.RELEASE_REQUEST_LEASE, hold.lease())
                .with(Field.RELEASE_REQUEST_HOLD, Hold.ID);
        try {
            return Message.of(remove(hold, "kvd.v1.Lock/Release", request.bytes()).join())
                    .flag(Field.RELEASE_RESPONSE_RELEASED);
        } catch (CompletionException e) {
            threads.warn("the lock " + hold.name() + " may stay until its lease expires: "
                    + e.getCause().getMessage());
            return true;
        }
    }

    /** Without its lease, no Acquire that is still on its way can take the lock. */
    Future<?> revoke(Hold hold) {
        var revocation = remove(hold, "etcdserverpb.Lease/LeaseRevoke",
                LeaseRevokeRequest.newBuilder().setID(hold.lease()).build().toByteString());
        revocations.add(revocation);
        return revocation.whenComplete((reply, error) -> revocations.remove(revocation));
    }

    private CompletableFuture<ByteString> remove(Hold hold, String method, ByteString body) {
        long deadline = Math.min(calls.deadline(), Threads.now() + hold.ttlMs());
        return calls.start(Calls.Request.write(method, body), deadline, threads.workers());
    }

    void tick() {
        schedules.keySet().removeIf(hold -> !hold.isAlive());
        Connection connection = route.connection();
        if (connection != null) {
            schedules.values().forEach(schedule -> schedule.tick(connection));
            verifyNext();
        }
    }

    private void verifyNext() {
        Connection connection = route.connection();
        while (connection != null && verifying < MAX_VERIFYING && !toVerify.isEmpty()) {
            toVerify.remove().verify(connection);
        }
    }

    /** Waiters leave their queues. Held locks expire, because their work may still be running. */
    void close() {
        closed = true;
        for (Hold hold : schedules.keySet()) {
            hold.lose(Calls.CLOSED);
            if (hold.token() == 0) {
                revoke(hold);
            }
        }
        Threads.awaitCleanup(
                CompletableFuture.allOf(revocations.toArray(CompletableFuture<?>[]::new)));
    }

    /** The periodic calls of one hold, on the control thread. */
    private final class Schedule {
        private final Hold hold;
        private Connection renewedOn;
        private long nextAttempt;
        private long nextVerification = Threads.now() + VERIFY_MS;

        Schedule(Hold hold) {
            this.hold = hold;
        }

        void tick(Connection connection) {
            long now = Threads.now();
            if (now >= hold.renewed() + hold.ttlMs() / RENEWALS_PER_TTL
                    && (now >= nextAttempt || connection != renewedOn)) {
                renew(connection, now);
            }
            if (hold.token() != 0 && now >= nextVerification) {
                toVerify.add(this);
                nextVerification = Long.MAX_VALUE;
            }
        }

        /** All members may be slow, so a late renewal stays open while it is repeated. */
        private void renew(Connection connection, long sent) {
            renewedOn = connection;
            nextAttempt = sent + hold.ttlMs() / ATTEMPTS_PER_TTL;
            var request = LeaseKeepAliveRequest.newBuilder().setID(hold.lease()).build();
            // A stream with one request and one response is a unary call on the wire.
            var call = connection.call(Connection.RENEW, request.toByteString(), CALL_TIMEOUT_MS);
            call.whenCompleteAsync((reply, error) -> {
                if (error != null) {
                    nextAttempt = Math.min(nextAttempt, Threads.now() + RETRY_MS);
                    loseIfFinal("its lease cannot be renewed: ", error);
                } else if (Message.parse(LeaseKeepAliveResponse.parser(), reply).getTTL() <= 0) {
                    hold.lose("its lease has expired or was revoked");
                } else {
                    hold.extend(sent);
                }
            }, threads.control());
        }

        /** Finds a forced release or a restore. Unlike a watch, a read needs no history. */
        void verify(Connection connection) {
            var call = connection.call(Calls.RANGE, hold.rangeRequest(), CALL_TIMEOUT_MS);
            verifying++;
            call.whenCompleteAsync((reply, error) -> {
                verifying--;
                nextVerification = Threads.now() + VERIFY_MS;
                if (error != null) {
                    loseIfFinal("its key cannot be read: ", error);
                } else if (hold.findKey(reply).getCreateRevision() != hold.token()) {
                    hold.lose("another client released it, or its lease ended");
                }
                verifyNext();
            }, threads.control());
        }

        private void loseIfFinal(String consequence, Throwable error) {
            Status status = Status.fromThrowable(error);
            if (!Failure.of(status).isTemporary()) {
                hold.lose(consequence + Failure.describe(status));
            }
        }
    }
}
