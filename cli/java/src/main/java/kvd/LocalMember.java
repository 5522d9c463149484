package kvd;

import static java.util.concurrent.TimeUnit.MINUTES;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.regex.Pattern;

/**
 * An empty cluster of one member for a test, without TLS or authentication. It listens on a free
 * port of 127.0.0.1, so parallel tests can each start their own.
 *
 * <pre>{@code
 * try (var member = LocalMember.start(); var lock = member.client().lock("/locks/app/jobs")) {
 *     lock.put("/result", "done");
 * }
 * }</pre>
 */
public final class LocalMember implements AutoCloseable {
    private static final Pattern LISTENING = Pattern.compile("127\\.0\\.0\\.1:[1-9]\\d*(?=\\D)");
    private static final String CLIENT_URL = "http://127.0.0.1:0";
    private static final String PEER_URL = "unix://peer.sock";

    private final Path directory = Files.createTempDirectory("kvd-member-");
    private final Thread atExit = new Thread(this::stop);
    private Process process;
    private String endpoint;
    private Kvd client;

    private LocalMember() throws IOException { }

    /**
     * Runs the program kvd from the PATH, and returns when it serves requests.
     *
     * @throws IOException if kvd is not installed or does not start; the message has its log
     */
    public static LocalMember start() throws IOException, InterruptedException {
        var member = new LocalMember();
        try {
            Runtime.getRuntime().addShutdownHook(member.atExit);
            member.launch();
            return member;
        } catch (IOException | InterruptedException | RuntimeException e) {
            member.close();
            throw e;
        }
    }

    private void launch() throws IOException, InterruptedException {
        Path log = directory.resolve("log");
        var command = new ProcessBuilder("kvd", "--name", "test", "--data-dir", "data",
                "--listen-client-urls", CLIENT_URL, "--advertise-client-urls", CLIENT_URL,
                "--listen-peer-urls", PEER_URL, "--initial-advertise-peer-urls", PEER_URL);
        // These variables may name the configuration of a real member.
        command.environment().keySet()
                .removeIf(name -> name.matches("(KVD|ETCD)_.*|NOTIFY_SOCKET"));
        process = command.directory(directory.toFile()).redirectErrorStream(true)
                .redirectOutput(log.toFile()).start();
        for (long deadline = Threads.now() + MINUTES.toMillis(1); endpoint == null;) {
            Thread.sleep(10);
            boolean failed = !process.isAlive() || Threads.now() > deadline;
            String text = new String(Files.readAllBytes(log), StandardCharsets.UTF_8);
            if (failed) {
                throw new IOException("kvd did not start:\n" + text);
            }
            endpoint = LISTENING.matcher(text).results().map(found -> found.group()).findFirst()
                    .orElse(null);
        }
        client = Kvd.connectPlaintext(endpoint);
        client.awaitMember();
    }

    /** Returns {@code HOST:PORT}, for kvctl or {@link Kvd#connectPlaintext}. */
    public String endpoint() {
        return endpoint;
    }

    /** Returns a client of the member, which {@link #close} closes. */
    public Kvd client() {
        return client;
    }

    /** Stops the member and deletes its data. An orderly exit of the JVM does that too. */
    @Override
    public void close() {
        if (client != null) {
            client.close();
        }
        stop();
        try {
            Runtime.getRuntime().removeShutdownHook(atExit);
        } catch (IllegalStateException e) {
            // The JVM is already exiting.
        }
    }

    private synchronized void stop() {
        if (process != null) {
            process.descendants().forEach(ProcessHandle::destroyForcibly); // of a wrapper script
            process.destroyForcibly().onExit().join();
        }
        if (Files.exists(directory)) {
            try (var files = Files.walk(directory)) {
                files.sorted(Comparator.reverseOrder()).forEach(file -> file.toFile().delete());
            } catch (IOException e) {
                throw new UncheckedIOException(e);
            }
        }
    }
}
