package kvd;

import com.google.protobuf.ByteString;
import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import java.util.ArrayDeque;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;

/**
 * Carries any number of renewals. A member answers them in order, and on stalled disks each waits
 * for about the age of its lease, so only similar leases share a stream. It belongs to the control
 * thread.
 */
final class RenewalStream extends ClientCall.Listener<ByteString> {
    /** Lets the member delay a renewal, so that it shares a sync with others. */
    static final String BACKGROUND = "kvd-background";
    private static final int CLASS_BITS = 4;

    /** Waiters have their own streams, so that thousands of them do not delay a holder. */
    record Key(Connection connection, long ttlClass, boolean waits) {
        /** The class of a TTL is the highest bits of its seconds. */
        static Key of(Connection connection, Hold hold) {
            long seconds = hold.ttlMs() / 1000;
            long step = Math.max(1, Long.highestOneBit(seconds) >> (CLASS_BITS - 1));
            return new Key(connection, seconds - seconds % step, hold.token() == 0);
        }
    }

    private record Request(Hold hold, long sent, CompletableFuture<ByteString> reply) { }

    private final Connection connection;
    private final ClientCall<ByteString, ByteString> call;
    private final Queue<Request> unanswered = new ArrayDeque<>();
    private final CompletableFuture<Void> ended = new CompletableFuture<>();
    private long neededUntil;

    RenewalStream(Connection connection, Executor control) {
        this.connection = connection;
        var method = Connection.unary(Connection.RENEW).toBuilder()
                .setType(MethodDescriptor.MethodType.BIDI_STREAMING).build();
        var metadata = new Metadata();
        metadata.put(Connection.header("hasleader"), "true");
        metadata.put(Connection.header(BACKGROUND), "true");
        call = connection.newCall(method, CallOptions.DEFAULT.withExecutor(control));
        call.start(this, metadata);
        call.request(Integer.MAX_VALUE);
        connection.awaitRenewals(ended);
    }

    CompletableFuture<ByteString> send(Hold hold, long sent) {
        var reply = new CompletableFuture<ByteString>();
        unanswered.add(new Request(hold, sent, reply));
        neededUntil = sent + hold.ttlMs();
        call.sendMessage(hold.renewRequest());
        return reply;
    }

    boolean hasWaited(long ms) {
        return !unanswered.isEmpty() && Threads.now() >= unanswered.element().sent + ms;
    }

    boolean hasEnded() {
        return ended.isDone();
    }

    /** A late stream, or one of an earlier connection, stays while it could extend a lease. */
    void endUnlessNeeded(Connection current) {
        boolean needed = connection == current && Threads.now() < neededUntil
                || unanswered.stream().anyMatch(
                        request -> request.sent > request.hold.renewed() && request.hold.isAlive());
        if (!needed && !hasEnded()) {
            unanswered.clear();
            call.cancel("its leases no longer need it", null);
            ended.complete(null);
        }
    }

    @Override
    public void onMessage(ByteString message) {
        if (!unanswered.isEmpty()) {
            unanswered.remove().reply.complete(message);
        }
    }

    @Override
    public void onClose(Status status, Metadata trailers) {
        ended.complete(null);
        if (!unanswered.isEmpty()) {
            Status failure = status.isOk()
                    ? Status.UNAVAILABLE.withDescription("the member ended the stream") : status;
            Exception error = failure.asException();
            connection.noteFailure(failure);
            unanswered.forEach(request -> request.reply.completeExceptionally(error));
            unanswered.clear();
        }
    }
}
