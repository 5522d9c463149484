package kvd;

import com.google.protobuf.ByteString;
import io.etcd.jetcd.api.LeaseGrantRequest;
import io.etcd.jetcd.api.LeaseGrantResponse;
import io.etcd.jetcd.api.LeaseKeepAliveResponse;
import io.etcd.jetcd.api.LeaseRevokeRequest;
import io.grpc.Status;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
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
    private static final long UNTIL_CLOSED_MS = Integer.MAX_VALUE;
    private static final long VERIFY_MS = 1000;
    // With MAX_CALLS and a probe, these fit into the 64 streams that a member adds to its limit.
    private static final int MAX_VERIFYING = 16;
    private static final int EXTRA_RENEWALS = 14;

    private final Route route;
    private final Calls calls;
    private final Threads threads;
    private final Map<Hold, Schedule> schedules = new ConcurrentHashMap<>();
    private final Set<CompletableFuture<?>> revocations = ConcurrentHashMap.newKeySet();
    private final Map<RenewalStream.Key, RenewalStream> streams = new HashMap<>();
    private final List<RenewalStream> lateStreams = new ArrayList<>();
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

    /** Returns false if the hold was gone before its lease could expire. It ignores interrupts. */
    boolean release(Hold hold) {
        var request = Message.EMPTY.with(Field.RELEASE_REQUEST_NAME, hold.name())
                .with(Field.RELEASE_REQUEST_LEASE, hold.lease())
                .with(Field.RELEASE_REQUEST_HOLD, Hold.ID);
        var call = Calls.Request.write("kvd.v1.Lock/Release", request.bytes());
        try {
            return Message.of(calls.start(call, releaseDeadline(hold), threads.workers()).join())
                    .flag(Field.RELEASE_RESPONSE_RELEASED) || Threads.now() >= hold.expiry();
        } catch (CompletionException e) {
            threads.warn("the lock " + hold.name() + " may stay until its lease expires: "
                    + e.getCause().getMessage());
            return true;
        }
    }

    /**
     * Without its lease, no Acquire that is still on its way can take the lock. A waiter tries for
     * as long as it takes, because a lease does not expire while the cluster has no quorum.
     */
    Future<?> revoke(Hold hold) {
        var request = Calls.Request.read("etcdserverpb.Lease/LeaseRevoke",
                LeaseRevokeRequest.newBuilder().setID(hold.lease()).build().toByteString());
        long deadline = hold.token() == 0 ? Threads.now() + UNTIL_CLOSED_MS : releaseDeadline(hold);
        var revocation = calls.start(request, deadline, threads.workers());
        revocations.add(revocation);
        return revocation.whenComplete((reply, error) -> revocations.remove(revocation));
    }

    private long releaseDeadline(Hold hold) {
        return Math.min(calls.deadline(), Threads.now() + hold.ttlMs());
    }

    void tick() {
        schedules.keySet().removeIf(hold -> !hold.isAlive());
        Connection connection = route.connection();
        streams.values().forEach(stream -> stream.endUnlessNeeded(connection));
        streams.values().removeIf(RenewalStream::hasEnded);
        lateStreams.forEach(stream -> stream.endUnlessNeeded(null));
        lateStreams.removeIf(RenewalStream::hasEnded);
        if (connection != null) {
            renewDue(connection);
            schedules.values().forEach(Schedule::queueVerification);
            verifyNext();
        }
    }

    /** The most urgent goes first. Separate calls that find no stream wait for a later tick. */
    private void renewDue(Connection connection) {
        int spare = connection.streamLimit() + EXTRA_RENEWALS - connection.openRenewals();
        var due = schedules.values().stream().filter(schedule -> schedule.isDue(connection))
                .sorted(Comparator.comparingLong(schedule -> schedule.hold.expiry())).toList();
        for (Schedule schedule : due) {
            if (!schedule.asksAlone || spare-- > 0) {
                schedule.renew(connection, Threads.now());
            }
        }
    }

    /** A late stream gets no further requests, because a proxy may find a better member. */
    private RenewalStream streamFor(Connection connection, Hold hold) {
        var key = RenewalStream.Key.of(connection, hold);
        RenewalStream stream = streams.get(key);
        if (stream != null && stream.hasWaited(hold.ttlMs() / ATTEMPTS_PER_TTL)) {
            lateStreams.add(streams.remove(key));
        }
        return streams.computeIfAbsent(key,
                unused -> new RenewalStream(connection, threads.control()));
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
        private Connection verifiedOn;
        private boolean asksAlone; // a stream was refused, possibly because of another lease
        private long nextAttempt;
        private long nextVerification = Threads.now() + VERIFY_MS;

        Schedule(Hold hold) {
            this.hold = hold;
        }

        boolean isDue(Connection connection) {
            long now = Threads.now();
            return now >= hold.renewed() + hold.ttlMs() / RENEWALS_PER_TTL
                    && (now >= nextAttempt || connection != renewedOn);
        }

        void queueVerification() {
            if (hold.token() != 0 && Threads.now() >= nextVerification) {
                toVerify.add(this);
                nextVerification = Long.MAX_VALUE;
            }
        }

        /** All members may be slow, so a late renewal stays open while it is repeated. */
        void renew(Connection connection, long sent) {
            boolean alone = asksAlone;
            asksAlone = false;
            renewedOn = connection;
            nextAttempt = sent + hold.ttlMs() / ATTEMPTS_PER_TTL;
            var call = alone ? callAlone(connection) : streamFor(connection, hold).send(hold, sent);
            call.whenCompleteAsync((reply, error) -> {
                if (error != null) {
                    noteFailure(error, alone);
                    return;
                }
                var response = Message.parse(LeaseKeepAliveResponse.parser(), reply);
                if (!alone && response.getID() != hold.lease()) {
                    asksAlone = true; // a proxy has answered out of order
                    nextAttempt = Threads.now();
                } else if (response.getTTL() <= 0) {
                    hold.lose("its lease has expired or was revoked");
                } else {
                    hold.extend(sent);
                }
            }, threads.control());
        }

        /** A stream with one request and one response is a unary call on the wire. */
        private CompletableFuture<ByteString> callAlone(Connection connection) {
            return connection.call(Connection.RENEW, hold.renewRequest(), CALL_TIMEOUT_MS,
                    Map.of(RenewalStream.BACKGROUND, "true"));
        }

        private void noteFailure(Throwable error, boolean wasAlone) {
            Failure failure = Failure.of(Status.fromThrowable(error));
            long pauseMs = failure.isTemporary() ? RETRY_MS : 0;
            nextAttempt = Math.min(nextAttempt, Threads.now() + pauseMs);
            asksAlone = !failure.needsAnotherConnection();
            if (wasAlone) {
                loseIfFinal("its lease cannot be renewed: ", error);
            }
        }

        /**
         * Finds a forced release. A new connection may lead to a restored cluster, where the key
         * can be waiting behind an earlier holder again, so the first read is of the queue.
         */
        void verify(Connection connection) {
            boolean readsQueue = connection != verifiedOn;
            var call = readsQueue
                    ? connection.call(Calls.INSPECT, hold.inspectRequest(), CALL_TIMEOUT_MS)
                    : connection.call(Calls.RANGE, hold.rangeRequest(), CALL_TIMEOUT_MS);
            verifying++;
            call.whenCompleteAsync((reply, error) -> {
                verifying--;
                nextVerification = Threads.now() + VERIFY_MS;
                if (error != null) {
                    loseIfFinal("its key cannot be read: ", error);
                } else if (readsQueue ? hold.leadsQueue(reply)
                        : hold.findKey(reply).getCreateRevision() == hold.token()) {
                    verifiedOn = connection;
                } else {
                    hold.lose("another client, a restore or the end of its lease took it away");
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
