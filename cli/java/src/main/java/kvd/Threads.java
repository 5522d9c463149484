package kvd;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import io.netty.channel.EventLoopGroup;
import io.netty.channel.nio.NioEventLoopGroup;
import io.netty.util.concurrent.DefaultThreadFactory;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.RejectedExecutionHandler;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeoutException;

/** The threads of one client. Times are milliseconds of a monotonic clock. */
final class Threads {
    static final int MAX_CALLS = 32;
    static final long CLEANUP_MS = 2000;
    private static final long TICK_MS = 50;
    private static final long IDLE_SECONDS = 10;
    private static final long STARTED = System.nanoTime();
    /** After a shutdown, the remaining tasks must still complete their futures. */
    private static final RejectedExecutionHandler INLINE = (task, pool) -> task.run();

    private final ThreadFactory factory = new DefaultThreadFactory("kvd", true);
    private final EventLoopGroup network = new NioEventLoopGroup(2, factory);
    private final EventLoopGroup callLoop = network.next();
    private final EventLoopGroup streamLoop = network.next();
    private final ScheduledExecutorService control =
            new ScheduledThreadPoolExecutor(1, factory, new ThreadPoolExecutor.DiscardPolicy());
    private final ExecutorService workers = unboundedPool();
    private final ExecutorService searches = unboundedPool();
    private final ThreadPoolExecutor calls = new ThreadPoolExecutor(MAX_CALLS, MAX_CALLS,
            IDLE_SECONDS, SECONDS, new LinkedBlockingQueue<>(), factory, INLINE);

    Threads() {
        calls.allowCoreThreadTimeOut(true);
    }

    private ExecutorService unboundedPool() {
        return new ThreadPoolExecutor(0, Integer.MAX_VALUE, IDLE_SECONDS, SECONDS,
                new SynchronousQueue<>(), factory, INLINE);
    }

    static long now() {
        return (System.nanoTime() - STARTED) / 1_000_000;
    }

    /** Returns whether the future has completed in any way. */
    static boolean await(Future<?> future, long timeoutMs) throws InterruptedException {
        try {
            future.get(timeoutMs, MILLISECONDS);
            return true;
        } catch (ExecutionException | TimeoutException e) {
            return future.isDone();
        }
    }

    /** Waits briefly, even on a thread that was interrupted before. */
    static void awaitCleanup(Future<?> cleanup) {
        boolean interrupted = Thread.interrupted();
        try {
            await(cleanup, CLEANUP_MS);
        } catch (InterruptedException e) {
            interrupted = true;
        }
        if (interrupted) {
            Thread.currentThread().interrupt();
        }
    }

    /** The network thread of renewals and other unary calls. */
    EventLoopGroup callLoop() {
        return callLoop;
    }

    /** The network thread of waits and watches, whose traffic must not delay a renewal. */
    EventLoopGroup streamLoop() {
        return streamLoop;
    }

    /** The thread that chooses connections and renews leases. Its tasks must never block. */
    Executor control() {
        return control;
    }

    /** For the application's callbacks, and whatever else may block. */
    Executor workers() {
        return workers;
    }

    /** For the application's asynchronous calls. */
    Executor calls() {
        return calls;
    }

    /** A search opens connections, so it ends before the network threads do. */
    Future<?> startSearch(Callable<?> search) {
        return searches.submit(search);
    }

    /** Runs the task periodically on the control thread. */
    void repeat(Runnable task) {
        control.scheduleWithFixedDelay(() -> {
            try {
                task.run();
            } catch (RuntimeException | Error e) { // a lack of memory must not end loss notices
                warn("a periodic task failed: " + e);
            }
        }, 0, TICK_MS, MILLISECONDS);
    }

    void warn(String text) {
        workers.execute(() -> System.getLogger("kvd").log(System.Logger.Level.WARNING, text));
    }

    void close() {
        stop(control);
        stop(searches);
        awaitCleanup(network.shutdownGracefully(0, CLEANUP_MS, MILLISECONDS));
        stop(calls);
        stop(workers);
    }

    private static void stop(ExecutorService pool) {
        boolean interrupted = Thread.interrupted();
        pool.shutdown();
        try {
            pool.awaitTermination(CLEANUP_MS, MILLISECONDS);
        } catch (InterruptedException e) {
            interrupted = true;
        }
        if (interrupted) {
            Thread.currentThread().interrupt();
        }
    }
}
