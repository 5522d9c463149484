package kvd;

import com.google.protobuf.ByteString;
import io.grpc.Status;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.FutureTask;
import java.util.function.Consumer;

/**
 * The last document in one key that the parser has accepted. It is safe for concurrent use.
 *
 * @param <T> the parsed document, preferably an immutable record
 */
public final class Settings<T> implements AutoCloseable {
    private static final long PAUSE_MS = 1000;
    private static final long MAX_SILENCE_MS = 5000;
    private static final String CLOSED = "the settings or their client are closed";
    private static final ByteString BYTE_ORDER_MARK = ByteString.copyFromUtf8("\uFEFF");
    private static long cachePatienceMs = 3000; // only tests change it

    /**
     * Converts a document. It also gets the cached one, so it should have no side effects.
     *
     * @param <T> the result
     */
    @FunctionalInterface
    public interface Parser<T> {
        /**
         * Returns a new value, or null to reject the document.
         *
         * @throws Exception to reject it; the message is logged, so it must not quote secrets
         */
        T parse(byte[] document) throws Exception;
    }

    private record Version<T>(ByteString document, T value) { }

    private final String key;
    private final Parser<T> parser;
    private final SettingsCache cache; // may be null
    private final KeyFollower follower;
    private final Threads threads;
    private final Consumer<Settings<?>> onClose;
    private final FutureTask<Void> following = new FutureTask<>(this::follow);
    private final FutureTask<Void> rewriting = new FutureTask<>(this::rewrite);
    private final Object changes = new Object(); // notified of a new version, and of the close
    private volatile Version<T> version;
    private volatile KvdException invalid; // about the key's latest value
    private volatile KvdException failure; // why the key is not being watched
    private volatile long heard;
    private volatile boolean closed;

    Settings(String key, Parser<T> parser, SettingsCache cache, KeyFollower follower,
            Threads threads, Consumer<Settings<?>> onClose) {
        this.key = key;
        this.parser = Objects.requireNonNull(parser, "parser");
        this.cache = cache;
        this.follower = follower;
        this.threads = threads;
        this.onClose = onClose;
    }

    void start(long deadline, Route route) throws InterruptedException {
        Version<T> cached = cache == null ? null : cache.read(this::parse);
        ByteString document = null;
        try {
            document = follower.read(cached == null
                    ? deadline : Math.min(deadline, Threads.now() + cachePatienceMs));
        } catch (UnavailableException e) {
            route.checkKeyNow(); // a call would first give the other members time to accept the key
            checkOpen();
            if (cached == null) {
                throw e;
            }
            noteFailure(e);
        }
        if (cached != null && cache.suits()) { // the read may identify the cluster
            version = cached;
        } else if (document == null) {
            document = follower.read(deadline);
        }
        if (document != null) {
            apply(List.of(document));
        }
        if (version == null) {
            throw invalid;
        }
        threads.workers().execute(following);
        threads.workers().execute(rewriting);
    }

    private void checkOpen() {
        if (closed) {
            throw new UnavailableException(CLOSED);
        }
    }

    /** Returns the parsed document. Call it once per request, so that all values match. */
    public T current() {
        return version.value;
    }

    /** Returns why {@link #current} may differ from the key. Export it to your monitoring. */
    public Optional<KvdException> error() {
        if (closed) {
            return Optional.of(new UnavailableException(CLOSED));
        }
        boolean silent = Threads.now() - heard >= MAX_SILENCE_MS;
        return Optional.ofNullable(failure).or(() -> Optional.ofNullable(
                silent ? new UnavailableException("the cluster is not responding") : invalid));
    }

    /**
     * Calls the listener with the current value, and after each valid change, until {@link #close}.
     * Each listener has its own thread, and skips to the newest value if it is slow. Its exceptions
     * are logged.
     */
    public void onChange(Consumer<? super T> listener) {
        Objects.requireNonNull(listener, "listener");
        threads.workers().execute(new FutureTask<>(() -> {
            for (var seen = awaitChange(null); seen != null; seen = awaitChange(seen)) {
                try {
                    listener.accept(seen.value);
                } catch (Throwable e) { // it must still get the next value
                    threads.warn("a listener of " + key + " failed: " + e);
                }
                Thread.interrupted(); // nor may an interrupt that it has left end the wait
            }
            return null;
        }));
    }

    /** Returns null once the settings are closed. */
    private Version<T> awaitChange(Version<T> seen) throws InterruptedException {
        synchronized (changes) {
            while (version == seen && !closed) {
                changes.wait();
            }
            return closed ? null : version;
        }
    }

    private Void follow() {
        for (long pauseMs = 0; !closed; pauseMs = PAUSE_MS) {
            try {
                Thread.sleep(pauseMs);
                follower.follow(this::apply);
            } catch (InterruptedException e) { // by the close, or left by the parser
                noteFailure(new UnavailableException("the thread was interrupted"));
            } catch (RuntimeException | Error e) { // a lack of memory must not end the updates
                noteFailure(e instanceof KvdException known ? known
                        : new UnavailableException(Failure.describe(Status.fromThrowable(e))));
            }
        }
        return null;
    }

    /** It needs no cluster, so it also continues in an outage. */
    private Void rewrite() throws InterruptedException {
        while (cache != null) {
            Thread.sleep(PAUSE_MS);
            cache.flush();
        }
        return null;
    }

    private void noteFailure(KvdException error) {
        if (!closed && !error.getClass().isInstance(failure)) {
            threads.warn("settings may be out of date; retrying: " + key + ": "
                    + error.getMessage());
        }
        failure = error;
    }

    /** Applies the newest valid one of the key's successive values, and returns if that is last. */
    private boolean apply(List<ByteString> documents) {
        checkOpen();
        KvdException rejection = documents.isEmpty() ? invalid : null;
        for (int i = documents.size() - 1; i >= 0; i--) {
            try {
                accept(parse(documents.get(i)));
                break;
            } catch (InvalidSettingsException e) {
                checkOpen(); // the close may have interrupted the parser
                rejection = rejection == null ? e : rejection;
            }
        }
        if (rejection != null && version != null && !rejection.toString().equals("" + invalid)) {
            threads.warn("keeping the last valid settings: " + rejection.getMessage());
        }
        invalid = rejection;
        heard = Threads.now();
        failure = null;
        return rejection == null;
    }

    /** Writes the cache first, so that a restart does not return to older settings. */
    private void accept(Version<T> next) {
        if (cache != null) {
            cache.write(next.document);
        }
        synchronized (changes) {
            version = next;
            changes.notifyAll();
        }
    }

    /** Tries the unchanged bytes first, because a parser may rely on the byte order mark. */
    private Version<T> parse(ByteString document) {
        boolean marked = document.startsWith(BYTE_ORDER_MARK);
        ByteString unmarked = marked ? document.substring(BYTE_ORDER_MARK.size()) : document;
        if (unmarked.isEmpty()) { // or else a deletion could apply all defaults
            throw new InvalidSettingsException(key + ": the key is missing or empty; write it with "
                    + "kvctl put, or use kvctl reload for the files of a release", null);
        }
        if (version != null && document.equals(version.document)) {
            return version;
        }
        Throwable reason = null;
        for (ByteString input : marked ? List.of(document, unmarked) : List.of(document)) {
            try {
                return new Version<>(document, Objects.requireNonNull(
                        parser.parse(input.toByteArray()), "the parser returned null"));
            } catch (Throwable e) { // or else one bad value would stop every instance
                reason = e;
            }
        }
        throw new InvalidSettingsException(key + ": " + reason, reason);
    }

    /** Stops the updates, as closing the client does. {@link #current} keeps its value. */
    @Override
    public void close() {
        synchronized (changes) {
            closed = true;
            changes.notifyAll();
        }
        following.cancel(true);
        rewriting.cancel(true);
        onClose.accept(this);
    }
}
