package kvd;

import io.grpc.ClientStreamTracer;
import io.grpc.Metadata;
import io.grpc.Status;
import io.netty.channel.ChannelHandlerContext;
import io.netty.channel.ChannelInboundHandlerAdapter;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** Follows the large messages of one connection, to tell a slow network from a silent member. */
final class Transfers extends ClientStreamTracer.Factory {
    private static final long SILENCE_MS = 2000;
    private static final int LARGE_BYTES = 32 * 1024;
    private static final long BYTES_PER_MS = 125; // 1 Mbit/s

    private record Upload(long began, long bytes) { }

    private final Map<Object, Upload> uploads = new ConcurrentHashMap<>();
    private final Set<Object> downloads = ConcurrentHashMap.newKeySet();
    private volatile long heard;

    /** For the head of the socket's pipeline. */
    ChannelInboundHandlerAdapter listener() {
        return new ChannelInboundHandlerAdapter() {
            @Override
            public void channelRead(ChannelHandlerContext context, Object bytes) {
                heard = Threads.now();
                context.fireChannelRead(bytes);
            }
        };
    }

    /**
     * Whether a message is partly transferred, and the member is not silent. Java cannot see how
     * much of a request has arrived. But a running member opens its window for a large request, and
     * again after half of it, so a request that it has reacted to gets the time for a slow network.
     */
    boolean areProgressing() {
        long last = heard;
        long accepted = uploads.values().stream().filter(upload -> upload.began <= last)
                .mapToLong(Upload::bytes).sum();
        return (accepted > 0 || !downloads.isEmpty())
                && Threads.now() - last < SILENCE_MS + accepted / BYTES_PER_MS;
    }

    @Override
    public ClientStreamTracer newClientStreamTracer(ClientStreamTracer.StreamInfo stream,
            Metadata headers) {
        return new ClientStreamTracer() {
            @Override
            public void outboundMessageSent(int number, long wireSize, long size) {
                if (wireSize >= LARGE_BYTES) {
                    uploads.put(this, new Upload(Threads.now(), wireSize));
                }
            }

            @Override
            public void inboundMessage(int number) {
                downloads.add(this);
                uploads.remove(this);
            }

            @Override
            public void inboundMessageRead(int number, long wireSize, long size) {
                downloads.remove(this);
            }

            @Override
            public void streamClosed(Status status) {
                uploads.remove(this);
                downloads.remove(this);
            }
        };
    }
}
