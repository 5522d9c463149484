package kvd;

import io.etcd.jetcd.api.WatchRequest;
import io.etcd.jetcd.api.WatchResponse;
import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.function.Consumer;

/**
 * A jetcd call that is sent once, as soon as the pool has a stream for it. jetcd itself resumes a
 * watch or a keep-alive that fails with UNAVAILABLE.
 */
final class PooledCall<Q, R> extends ClientCall<Q, R> {
    private static final long NO_WATCH = -1;
    private static final Exception MOVED = new Exception("the connection is closed");

    private final CompletableFuture<StreamPool.Slot> slot;
    private final Executor callbacks;
    private final boolean isUnary;
    private final boolean renews;
    private final Runnable moveOn = () -> enqueue(call -> call.cancel("it was replaced", MOVED));
    private CompletableFuture<ClientCall<Q, R>> steps;
    private volatile long startRevision = NO_WATCH;
    private volatile boolean canceled;

    PooledCall(MethodDescriptor<Q, R> method, CallOptions options,
            CompletableFuture<StreamPool.Slot> slot, Executor callbacks) {
        this.slot = slot;
        this.callbacks = callbacks;
        isUnary = method.getType() == MethodDescriptor.MethodType.UNARY;
        renews = method.getFullMethodName().equals(Connection.RENEW);
        steps = slot.thenApply(reserved -> reserved.connection().newCall(method, options));
    }

    /** Runs the step after all earlier ones, once the real call exists. */
    private synchronized void enqueue(Consumer<ClientCall<Q, R>> step) {
        steps = steps.thenApply(call -> {
            try {
                step.accept(call);
            } catch (RuntimeException e) { // the caller has returned, so its listener gets this
                call.cancel("the call failed in the client", e);
            }
            return call;
        });
    }

    @Override
    public void start(Listener<R> listener, Metadata headers) {
        var relay = new Relay(listener);
        enqueue(call -> {
            if (renews) {
                slot.join().connection().keepAlives().add(moveOn);
            }
            call.start(relay, headers);
        });
        slot.exceptionallyAsync(error -> {
            relay.report(Status.fromThrowable(error), new Metadata());
            return null;
        }, callbacks);
    }

    @Override
    public void request(int messages) {
        enqueue(call -> call.request(messages));
    }

    @Override
    public void sendMessage(Q message) {
        if (message instanceof WatchRequest request && request.hasCreateRequest()) {
            startRevision = Math.max(0, request.getCreateRequest().getStartRevision());
        }
        enqueue(call -> call.sendMessage(message));
    }

    /** jetcd 0.8.5 only half-closes a watch, whose stream a member may then keep open. */
    @Override
    public void halfClose() {
        if (startRevision == NO_WATCH) {
            enqueue(ClientCall::halfClose);
        } else {
            cancel("the watch was closed", null);
        }
    }

    @Override
    public void cancel(String message, Throwable cause) {
        canceled = true;
        enqueue(call -> call.cancel(message, cause));
    }

    private final class Relay extends Listener<R> {
        private final Listener<R> listener;

        Relay(Listener<R> listener) {
            this.listener = listener;
        }

        /** jetcd resumes at the revision of the "created" response, which skips the backlog. */
        @Override
        @SuppressWarnings("unchecked") // R is WatchResponse
        public void onMessage(R message) {
            if (message instanceof WatchResponse response && response.getCreated()
                    && startRevision > 0 && startRevision < response.getHeader().getRevision()) {
                var header = response.getHeader().toBuilder().setRevision(startRevision);
                listener.onMessage((R) response.toBuilder().setHeader(header).build());
            } else {
                listener.onMessage(message);
            }
        }

        @Override
        public void onClose(Status status, Metadata trailers) {
            slot.join().release().run();
            Connection connection = slot.join().connection();
            connection.keepAlives().remove(moveOn);
            Failure failure = Failure.of(status);
            if (status.getCode() == Status.Code.CANCELLED && status.getCause() != MOVED
                    || !failure.isTemporary() || isUnary && failure == Failure.AGAIN) {
                report(status, trailers);
                return;
            }
            connection.noteFailure(status);
            // The prefix also keeps jetcd from ending a watch whose member has no leader.
            report(Status.UNAVAILABLE.withDescription(
                    connection.endpoint() + ": " + Failure.describe(status)), trailers);
        }

        /** jetcd would take the end of a stream that it has replaced for the end of the watch. */
        void report(Status status, Metadata trailers) {
            if (!canceled || startRevision == NO_WATCH) {
                listener.onClose(status, trailers);
            }
        }
    }
}
