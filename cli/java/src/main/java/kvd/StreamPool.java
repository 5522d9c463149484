package kvd;

import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * The connections for waits and watches, which therefore never take a stream from a renewal. It
 * opens another when all are full. Its routes belong to the control thread.
 */
final class StreamPool {
    /** The right to one stream. Run release once, after the stream has ended. */
    record Slot(Connection connection, Runnable release) { }

    private record Request(CompletableFuture<Slot> slot, long deadline) { }

    private record Entry(Route route, AtomicInteger streams) { }

    private final Cluster cluster;
    private final Threads threads;
    private final Route main; // of the calls; only its errors are used
    private final List<Entry> entries = new ArrayList<>();
    private final Queue<Request> requests = new LinkedBlockingQueue<>();
    private volatile boolean closed;

    StreamPool(Cluster cluster, Threads threads, Route main) {
        this.cluster = cluster;
        this.threads = threads;
        this.main = main;
    }

    /** The result completes on the control thread. Canceling it withdraws the request. */
    CompletableFuture<Slot> reserve(long deadline) {
        var slot = new CompletableFuture<Slot>();
        requests.add(new Request(slot, deadline));
        if (closed) {
            failRequests(Long.MAX_VALUE, Calls.CLOSED);
        }
        threads.control().execute(this::assign);
        return slot;
    }

    void tick() {
        assign();
        failRequests(Threads.now(), "no member accepted a connection in time" + main.errors());
        if (!closed && cluster.isKnown() && (entries.isEmpty() || !requests.isEmpty())
                && entries.stream().allMatch(StreamPool::isFull)) {
            var route = new Route(cluster, threads, threads.streamLoop());
            entries.add(new Entry(route, new AtomicInteger()));
        }
        int last = entries.size() - 1;
        if (last > 0 && requests.isEmpty() && entries.get(last).streams.get() == 0) {
            entries.remove(last).route.close();
        }
        entries.forEach(entry -> entry.route.tick());
    }

    private static boolean isFull(Entry entry) {
        Connection connection = entry.route.connection();
        return connection != null && entry.streams.get() >= connection.streamLimit();
    }

    private void assign() {
        for (Entry entry : entries) {
            Connection connection = entry.route.connection();
            while (connection != null && connection.isHealthy() && !isFull(entry)) {
                Request request = requests.poll();
                if (request == null) {
                    return;
                }
                if (request.slot.complete(new Slot(connection, entry.streams::decrementAndGet))) {
                    entry.streams.incrementAndGet();
                }
            }
        }
    }

    private void failRequests(long dueBy, String reason) {
        requests.removeIf(request -> request.slot.isDone() || request.deadline <= dueBy
                && request.slot.completeExceptionally(
                        new UnavailableException(reason).toStatus().asException()));
    }

    void close() {
        closed = true;
        entries.forEach(entry -> entry.route.close());
        failRequests(Long.MAX_VALUE, Calls.CLOSED);
    }
}
