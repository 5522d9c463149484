package kvd;

import com.google.protobuf.ByteString;
import io.etcd.jetcd.api.KeyValue;
import io.etcd.jetcd.api.LeaseGrantRequest;
import io.etcd.jetcd.api.LeaseGrantResponse;
import io.etcd.jetcd.api.LeaseKeepAliveRequest;
import io.etcd.jetcd.api.LeaseKeepAliveResponse;
import io.etcd.jetcd.api.RangeResponse;
import io.grpc.Grpc;
import io.grpc.HandlerRegistry;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Server;
import io.grpc.ServerCall;
import io.grpc.ServerMethodDefinition;
import io.grpc.Status;
import io.grpc.netty.NettyServerBuilder;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.InetSocketAddress;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.function.Consumer;

/** A server that grants every lock, until a test replaces the handler of a method. */
final class FakeMember extends HandlerRegistry {
    static final long LEASE = 31;
    static final long TOKEN = 5;
    static final int STREAM_LIMIT = 40;

    record Call(ServerCall<ByteString, ByteString> stream, Metadata headers, ByteString body) {
        void reply(ByteString message) {
            if (stream.getMethodDescriptor().getFullMethodName().equals(Connection.RENEW)) {
                long lease = Message.parse(LeaseKeepAliveRequest.parser(), body).getID();
                stream.sendMessage(Message.parse(LeaseKeepAliveResponse.parser(), message)
                        .toBuilder().setID(lease).build().toByteString());
            } else {
                stream.sendMessage(message);
                end(Status.OK);
            }
        }

        void end(Status status) {
            stream.close(status, new Metadata());
        }

        Object client() {
            return stream.getAttributes().get(Grpc.TRANSPORT_ATTR_REMOTE_ADDR);
        }

        String header(String name) {
            return headers.get(Connection.header(name));
        }
    }

    private final Map<String, Consumer<Call>> handlers = new ConcurrentHashMap<>();
    private final Map<String, BlockingQueue<Call>> received = new ConcurrentHashMap<>();
    private Server server;

    FakeMember() {
        for (String method : List.of("MemberList", "NewRequestID", "LeaseRevoke", "Put",
                "DeleteRange", "Txn")) {
            answer(method, ByteString.EMPTY);
        }
        handle("LeaseGrant", FakeMember::grantLease);
        answer("LeaseKeepAlive", renewal(1));
        answer("Acquire", grant(TOKEN));
        answer("Inspect", queue(TOKEN));
        answer("Range", key(TOKEN));
        answer("Release", Message.EMPTY.with(Field.RELEASE_RESPONSE_RELEASED, 1).bytes());
        claim(1, 0);
        start(0);
    }

    static void grantLease(Call call) {
        long ttl = Message.parse(LeaseGrantRequest.parser(), call.body).getTTL();
        call.reply(LeaseGrantResponse.newBuilder().setID(LEASE).setTTL(ttl).build().toByteString());
    }

    static ByteString renewal(long ttl) {
        return LeaseKeepAliveResponse.newBuilder().setTTL(ttl).build().toByteString();
    }

    static ByteString grant(long token) {
        return Message.EMPTY.with(Field.ACQUIRE_RESPONSE_ACQUIRED, 1)
                .with(Field.ACQUIRE_RESPONSE_TOKEN, token).bytes();
    }

    static ByteString key(long token) {
        var key = KeyValue.newBuilder().setLease(LEASE).setCreateRevision(token);
        return RangeResponse.newBuilder().addKvs(key).build().toByteString();
    }

    static ByteString queue(long token) {
        var holder = Message.EMPTY.with(Field.LOCK_HOLD_TOKEN, token)
                .with(Field.LOCK_HOLD_GRANTED, 1).with(Field.LOCK_HOLD_LEASE, LEASE);
        return Message.EMPTY.with(Field.LOCK_INSPECT_RESPONSE_LINE, holder.bytes()).bytes();
    }

    void start(int port) {
        try {
            server = NettyServerBuilder.forAddress(new InetSocketAddress("127.0.0.1", port))
                    .maxConcurrentCallsPerConnection(STREAM_LIMIT + 64).directExecutor()
                    .fallbackHandlerRegistry(this).build().start();
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    void stop() throws InterruptedException {
        server.shutdownNow().awaitTermination();
    }

    Endpoint endpoint() {
        return new Endpoint("127.0.0.1", server.getPort());
    }

    void claim(long origin, long rank) {
        answer("ListTimelines", Message.EMPTY
                .with(Field.LIST_TIMELINES_RESPONSE_TIMELINES,
                        Message.EMPTY.with(Field.TIMELINES_ORIGIN, origin).bytes())
                .with(Field.LIST_TIMELINES_RESPONSE_SUCCESSION,
                        Message.EMPTY.with(Field.SUCCESSION_RANK, rank).bytes()).bytes());
    }

    void handle(String method, Consumer<Call> handler) {
        handlers.put(method, handler);
    }

    void answer(String method, ByteString reply) {
        handle(method, call -> call.reply(reply));
    }

    /** Leaves the calls of the method for the test to answer. */
    void hang(String method) {
        handlers.remove(method);
    }

    BlockingQueue<Call> calls(String method) {
        return received.computeIfAbsent(method, key -> new LinkedBlockingQueue<>());
    }

    long open(String method) {
        return calls(method).stream().filter(call -> !call.stream.isCancelled()).count();
    }

    Call next(String method) throws InterruptedException {
        return calls(method).take();
    }

    @Override
    public ServerMethodDefinition<?, ?> lookupMethod(String name, String authority) {
        var method = Connection.unary(name).toBuilder()
                .setType(MethodDescriptor.MethodType.BIDI_STREAMING).build();
        return ServerMethodDefinition.create(method, (stream, headers) -> {
            stream.request(name.equals(Connection.RENEW) ? Integer.MAX_VALUE : 1);
            stream.sendHeaders(new Metadata());
            return new ServerCall.Listener<ByteString>() {
                @Override
                public void onMessage(ByteString body) {
                    var call = new Call(stream, headers, body);
                    var handler = handlers.getOrDefault(method.getBareMethodName(), any -> { });
                    calls(method.getBareMethodName()).add(call);
                    handler.accept(call);
                }
            };
        });
    }
}
