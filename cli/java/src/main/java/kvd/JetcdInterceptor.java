package kvd;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import io.etcd.jetcd.api.TxnRequest;
import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.ClientCall;
import io.grpc.ClientInterceptor;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import java.util.Map;
import java.util.stream.Stream;

/** Sends jetcd's calls over the client's verified connections instead of jetcd's own channel. */
record JetcdInterceptor(Calls calls, StreamPool pool, Threads threads)
        implements ClientInterceptor {
    @Override
    public <Q, R> ClientCall<Q, R> interceptCall(MethodDescriptor<Q, R> method, CallOptions options,
            Channel next) {
        long deadline = options.getDeadline() == null ? calls.deadline()
                : Threads.now() + options.getDeadline().timeRemaining(MILLISECONDS);
        return switch (method.getBareMethodName()) {
            case "Status", "Defragment", "HashKV" -> next.newCall(method, options); // name a member
            case "Range", "LeaseTimeToLive", "MemberList", "Leader" ->
                    retried(method, false, deadline);
            case "Put", "DeleteRange", "Txn", "Compact", "LeaseGrant", "LeaseRevoke" ->
                    retried(method, true, deadline);
            default -> new PooledCall<>(method, options, pool.reserve(deadline), threads.workers());
        };
    }

    private static boolean isReadOnly(TxnRequest txn) {
        return Stream.concat(txn.getSuccessList().stream(), txn.getFailureList().stream()).allMatch(
                op -> op.hasRequestRange() || op.hasRequestTxn() && isReadOnly(op.getRequestTxn()));
    }

    private static Status statusOf(Throwable error) {
        return error.getCause() instanceof KvdException e
                ? e.toStatus() : Status.fromThrowable(error);
    }

    /** jetcd sends one message on a unary call, always accepts the response, and never cancels. */
    private <Q, R> ClientCall<Q, R> retried(MethodDescriptor<Q, R> method, boolean mayWrite,
            long deadline) {
        return new ClientCall<>() {
            private Listener<R> listener;

            @Override
            public void start(Listener<R> responseListener, Metadata headers) {
                listener = responseListener;
            }

            @Override
            public void sendMessage(Q message) {
                boolean readOnly = message instanceof TxnRequest txn ? isReadOnly(txn) : !mayWrite;
                var request = new Calls.Request(method.getFullMethodName(),
                        Connection.BYTES.parse(method.streamRequest(message)), !readOnly, Map.of());
                calls.submit(request, deadline)
                        .thenApply(reply -> method.parseResponse(reply.newInput()))
                        .thenAccept(listener::onMessage)
                        .whenComplete((result, error) -> listener.onClose(
                                error == null ? Status.OK : statusOf(error), new Metadata()));
            }

            @Override
            public void request(int messages) { }

            @Override
            public void halfClose() { }

            @Override
            public void cancel(String message, Throwable cause) { }
        };
    }
}
