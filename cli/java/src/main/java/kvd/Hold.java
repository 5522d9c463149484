package kvd;

import static java.util.concurrent.TimeUnit.SECONDS;

import com.google.protobuf.ByteString;
import io.etcd.jetcd.api.KeyValue;
import io.etcd.jetcd.api.LeaseGrantResponse;
import io.etcd.jetcd.api.LeaseKeepAliveRequest;
import io.etcd.jetcd.api.RangeRequest;
import io.etcd.jetcd.api.RangeResponse;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicLong;

/** The key of one waiter or holder, and its own lease. It decides whether the lock is held. */
final class Hold {
    static final String ID = "java"; // unique, because a lease has only one hold
    private static final long MAX_MARGIN_MS = 2000;

    private record End(boolean isLoss, String reason) { }

    private final String name;
    private final long lease;
    private final long ttlMs;
    private final Threads threads;
    private final AtomicLong renewed; // when the newest acknowledged renewal was sent
    private final CompletableFuture<End> end = new CompletableFuture<>();
    private volatile long token; // 0 while it waits

    Hold(String name, LeaseGrantResponse grant, long sent, Threads threads) {
        this.name = name;
        this.threads = threads;
        lease = grant.getID();
        ttlMs = SECONDS.toMillis(grant.getTTL());
        renewed = new AtomicLong(sent);
    }

    static String key(String name, long lease) {
        return name + "/" + Long.toString(lease, 16);
    }

    ByteString renewRequest() {
        return LeaseKeepAliveRequest.newBuilder().setID(lease).build().toByteString();
    }

    ByteString rangeRequest() {
        return RangeRequest.newBuilder().setKey(ByteString.copyFromUtf8(key(name, lease)))
                .build().toByteString();
    }

    /** Returns the key in a reply to rangeRequest. If it is gone, its create revision is 0. */
    KeyValue findKey(ByteString reply) {
        return Message.parse(RangeResponse.parser(), reply).getKvsList().stream()
                .filter(key -> key.getLease() == lease)
                .findFirst().orElse(KeyValue.getDefaultInstance());
    }

    ByteString inspectRequest() {
        return Message.EMPTY.with(Field.LOCK_INSPECT_REQUEST_NAME, name).bytes();
    }

    /** Whether a reply to inspectRequest names this hold as the holder. */
    boolean leadsQueue(ByteString reply) {
        Message first = Message.of(reply).message(Field.LOCK_INSPECT_RESPONSE_LINE);
        return first.flag(Field.LOCK_HOLD_GRANTED) && first.number(Field.LOCK_HOLD_TOKEN) == token
                && first.number(Field.LOCK_HOLD_LEASE) == lease;
    }

    String name() {
        return name;
    }

    long lease() {
        return lease;
    }

    long ttlMs() {
        return ttlMs;
    }

    long token() {
        return token;
    }

    void grant(long grantedToken) {
        token = grantedToken;
    }

    long renewed() {
        return renewed.get();
    }

    /** The earliest time at which the lease can expire. */
    long expiry() {
        return renewed() + ttlMs;
    }

    void extend(long sent) {
        renewed.accumulateAndGet(sent, Math::max);
    }

    /** Whether the lease leaves a holder the time to stop its work. */
    boolean hasMargin() {
        return Threads.now() < expiry() - Math.min(ttlMs / 5, MAX_MARGIN_MS);
    }

    /** Reads the clock, because the control thread may not have run since a pause. */
    boolean isAlive() {
        if (token == 0 ? Threads.now() >= expiry() : !hasMargin()) {
            lose("its lease could not be renewed in time");
        }
        return !end.isDone();
    }

    void check() {
        if (!isAlive()) {
            throw new LockLostException(describeEnd());
        }
    }

    String describeEnd() {
        return "the lock " + name + " is not held: " + end.join().reason;
    }

    CompletableFuture<?> ended() {
        return end;
    }

    void onLost(Runnable action) {
        end.thenAccept(how -> {
            if (how.isLoss) {
                threads.workers().execute(action);
            }
        });
    }

    void lose(String reason) {
        if (end.complete(new End(true, reason)) && token != 0) {
            threads.warn(describeEnd());
        }
    }

    /** Ends the renewals without a loss notice. Returns false if it was lost before. */
    boolean stop() {
        return isAlive() && end.complete(new End(false, "it was released"));
    }
}
