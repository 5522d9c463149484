package kvd;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import com.google.protobuf.ByteString;
import io.etcd.jetcd.api.RangeRequest;
import io.etcd.jetcd.api.RangeResponse;
import io.etcd.jetcd.api.ResponseHeader;
import io.etcd.jetcd.api.WatchCreateRequest;
import io.etcd.jetcd.api.WatchGrpc;
import io.etcd.jetcd.api.WatchProgressRequest;
import io.etcd.jetcd.api.WatchRequest;
import io.etcd.jetcd.api.WatchResponse;
import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.Metadata;
import io.grpc.Status;
import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.function.Predicate;

/** Reads one key and follows its values, for one thread at a time. A missing key is empty. */
final class KeyFollower {
    private static final long PROGRESS_MS = 1000;

    private final ByteString key;
    private final Calls calls;
    private final StreamPool pool;
    private ResponseHeader lastRead = ResponseHeader.getDefaultInstance();
    private long delivered = Long.MAX_VALUE; // the revision to continue from, if there is one

    KeyFollower(String key, Calls calls, StreamPool pool) {
        this.key = ByteString.copyFromUtf8(key);
        this.calls = calls;
        this.pool = pool;
    }

    ByteString read(long deadline) throws InterruptedException {
        var request = RangeRequest.newBuilder().setKey(key).build().toByteString();
        var response = Message.parse(RangeResponse.parser(),
                calls.run(Calls.Request.read(Calls.RANGE, request), deadline));
        boolean restored = response.getHeader().getClusterId() != lastRead.getClusterId();
        lastRead = response.getHeader();
        delivered = Math.min(restored ? Long.MAX_VALUE : delivered, lastRead.getRevision());
        return response.getKvsCount() == 0 ? ByteString.EMPTY : response.getKvs(0).getValue();
    }

    /**
     * Delivers the current value, and then the later ones until the watch ends. If the receiver
     * rejects the current one, it also gets those that it has missed. An empty list means progress.
     */
    void follow(Predicate<List<ByteString>> receiver) throws InterruptedException {
        var reservation = pool.reserve(calls.deadline());
        try {
            // The last read follows the connection, which a later restore would therefore break.
            for (boolean connected = false; !connected;) {
                connected = Threads.await(reservation, PROGRESS_MS);
                if (receiver.test(List.of(read(calls.deadline())))) {
                    delivered = lastRead.getRevision();
                }
            }
            watch(reservation.get().connection(), receiver);
        } catch (ExecutionException e) {
            throw new UnavailableException(Failure.describe(Status.fromThrowable(e)));
        } finally {
            reservation.cancel(false);
            reservation.thenAccept(slot -> slot.release().run());
        }
    }

    private void watch(Connection connection, Predicate<List<ByteString>> receiver)
            throws InterruptedException {
        var inbox = new LinkedBlockingQueue<Object>();
        var call = connection.newCall(WatchGrpc.getWatchMethod(), CallOptions.DEFAULT);
        var headers = new Metadata();
        headers.put(Connection.header("hasleader"), "true");
        call.start(new ClientCall.Listener<>() {
            @Override
            public void onMessage(WatchResponse response) {
                inbox.add(response);
            }

            @Override
            public void onClose(Status status, Metadata trailers) {
                inbox.add(status);
            }
        }, headers);
        // A watch that begins in the future gets no progress. This one may repeat the last value.
        long start = Math.min(delivered + 1, lastRead.getRevision());
        try {
            call.sendMessage(WatchRequest.newBuilder().setCreateRequest(WatchCreateRequest
                    .newBuilder().setKey(key).setStartRevision(start)).build());
            for (call.request(1); true;) {
                Object next = inbox.poll(PROGRESS_MS, MILLISECONDS);
                if (next instanceof Status status) {
                    connection.noteFailure(status);
                    throw Failure.of(status).isTemporary() ? new UnavailableException(
                            Failure.describe(status)) : new RejectedException(status);
                } else if (!(next instanceof WatchResponse response)) {
                    call.sendMessage(WatchRequest.newBuilder()
                            .setProgressRequest(WatchProgressRequest.getDefaultInstance()).build());
                } else if (deliver(response, receiver)) {
                    call.request(1);
                } else {
                    return;
                }
            }
        } finally {
            call.cancel("the watch has ended", null);
        }
    }

    /** Returns whether the watch continues. */
    private boolean deliver(WatchResponse response, Predicate<List<ByteString>> receiver) {
        if (response.getCompactRevision() > 0) {
            delivered = Long.MAX_VALUE;
            return false;
        }
        if (response.getCanceled()) {
            throw new RejectedException(Status.ABORTED.withDescription(response.getCancelReason()));
        }
        if (response.getHeader().getClusterId() != lastRead.getClusterId()) {
            return false;
        }
        var events = response.getEventsList();
        receiver.test(events.stream().map(event -> event.getKv().getValue()).toList());
        if (!events.isEmpty()) {
            delivered = events.get(events.size() - 1).getKv().getModRevision();
        } else if (!response.getCreated()) {
            delivered = Math.max(delivered, response.getHeader().getRevision());
        }
        return true;
    }
}
