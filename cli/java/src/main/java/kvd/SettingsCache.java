package kvd;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.protobuf.ByteString;
import java.io.FileOutputStream;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.ArrayDeque;
import java.util.HexFormat;
import java.util.Locale;
import java.util.Map;
import java.util.Queue;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The cache of settings, which the Go and Python packages share. The first file has a line that
 * names the key, and then the document. kvd 0.9.0 uses only that file, so the second one, which
 * names the cluster, counts only if it has the hash of that document.
 */
final class SettingsCache {
    private static final String MAGIC = "kvd settings ";
    private static final Pattern SOURCE = Pattern.compile(MAGIC + "cluster=([0-9a-f]{16}) "
            + "origin=([0-9a-f]{16}) rank=(-1|\\d{1,18}) login=(\\w+) document=(\\w+)\n");
    private static final long TEST_COPY = -1; // it neither succeeds a cluster nor has successors

    /** A cluster, with zeros for what is unknown, and the hash of a login's tag. */
    private record Source(long id, long origin, long rank, String login) {
        boolean precedes(long laterOrigin, long laterRank) {
            return origin == laterOrigin && 0 <= rank && rank <= laterRank;
        }
    }

    private final Path path;
    private final Path sourcePath;
    private final ByteString header;
    private final Cluster cluster;
    private final Consumer<String> log;
    private final Queue<Map.Entry<Path, ByteString>> unwritten = new ArrayDeque<>();
    private Source source; // of the document that was read; null if it is unknown

    SettingsCache(Path path, String key, Cluster cluster, Consumer<String> log) {
        this.path = path.toAbsolutePath();
        this.cluster = cluster;
        this.log = log;
        sourcePath = path.getFileSystem().getPath(this.path + ".cluster");
        header = ByteString.copyFromUtf8(
                MAGIC + HexFormat.of().formatHex(key.getBytes(UTF_8)) + "\n");
    }

    /** A pipe would block, and a device such as /dev/null must not be replaced. */
    private static ByteString content(Path file) throws IOException {
        if (Files.exists(file) && !Files.isRegularFile(file)) {
            throw new IOException("it is not a regular file");
        }
        try {
            return ByteString.copyFrom(Files.readAllBytes(file));
        } catch (NoSuchFileException e) {
            return ByteString.EMPTY;
        }
    }

    private static String hash(byte[] content) {
        try {
            return HexFormat.of().formatHex(MessageDigest.getInstance("SHA-256").digest(content));
        } catch (NoSuchAlgorithmException e) { // every JDK has it
            throw new IllegalStateException(e);
        }
    }

    /** Returns the parsed document, or null if there is no valid one. */
    <T> T read(Function<ByteString, T> parser) {
        try {
            ByteString content = content(path);
            if (content.startsWith(header)) {
                source = readSource(content.substring(header.size()));
                return parser.apply(content.substring(header.size()));
            } else if (!content.isEmpty()) {
                ignore("it was not written for this key; give each key its own file");
            }
        } catch (IOException | InvalidSettingsException e) {
            ignore(e.toString());
        }
        return null;
    }

    private void ignore(String reason) {
        log.accept("ignoring the cache " + path + ": " + reason);
    }

    private Source readSource(ByteString document) {
        try {
            Matcher line = SOURCE.matcher(content(sourcePath).toStringUtf8());
            return !line.matches() || !line.group(5).equals(hash(document.toByteArray())) ? null
                    : new Source(HexFormat.fromHexDigitsToLong(line.group(1)),
                            HexFormat.fromHexDigitsToLong(line.group(2)),
                            Long.parseLong(line.group(3)), line.group(4));
        } catch (IOException e) {
            return null;
        }
    }

    private Source ownSource(Login.Enrollment login) {
        Message history = cluster.history();
        Message succession = history.message(Field.LIST_TIMELINES_RESPONSE_SUCCESSION);
        return new Source(
                history.message(Field.LIST_TIMELINES_RESPONSE_HEADER)
                        .number(Field.RESPONSE_HEADER_CLUSTER_ID),
                history.message(Field.LIST_TIMELINES_RESPONSE_TIMELINES)
                        .number(Field.TIMELINES_ORIGIN),
                succession.flag(Field.SUCCESSION_TEST_COPY)
                        ? TEST_COPY : succession.number(Field.SUCCESSION_RANK),
                hash(login.tag().getBytes(UTF_8)));
    }

    /**
     * Whether the client's cluster is the document's or a recovery of it, or may be. A recovery
     * changes the ID and keeps the origin, and a rebuilt cluster can have the same ID.
     */
    boolean suits() {
        if (source == null) {
            return true;
        }
        Login.Enrollment login = cluster.login().enrollment();
        Source own = ownSource(login);
        long recovered = cluster.login().recordedRank(source.origin);
        boolean suits;
        if (own.origin != 0 && source.origin != 0) {
            suits = own.id == source.id && own.origin == source.origin
                    || source.precedes(own.origin, own.rank);
        } else if (own.id != 0) {
            suits = source.id == 0 || source.id == own.id;
        } else { // A login outlasts a recovery, and kvctl updates its ID only later.
            suits = login.cluster() == 0 || login.cluster() == source.id
                    || !login.tag().isEmpty() && own.login.equals(source.login)
                    || recovered > 0 && source.precedes(source.origin, recovered);
        }
        if (!suits) {
            ignore("it was written for another cluster");
        }
        return suits;
    }

    /** Leaves what it cannot write to later calls of {@link #flush}. */
    synchronized void write(ByteString document) {
        Source own = ownSource(cluster.login().enrollment());
        unwritten.clear();
        unwritten.add(Map.entry(path, header.concat(document)));
        unwritten.add(Map.entry(sourcePath, ByteString.copyFromUtf8(String.format(Locale.ROOT,
                "%scluster=%016x origin=%016x rank=%d login=%s document=%s\n",
                MAGIC, own.id, own.origin, own.rank, own.login, hash(document.toByteArray())))));
        Throwable error = flush();
        if (error != null) {
            log.accept("cannot write the cache " + unwritten.peek().getKey()
                    + "; retrying: " + error);
        }
    }

    /** Returns the error, or null if nothing is left to write. */
    synchronized Throwable flush() {
        try {
            for (; !unwritten.isEmpty(); unwritten.remove()) {
                replace(unwritten.peek().getKey(), unwritten.peek().getValue());
            }
            return null;
        } catch (IOException | RuntimeException | OutOfMemoryError e) {
            return e;
        }
    }

    /** It is atomic, so processes can share the file. Its mode is 0600. */
    private void replace(Path file, ByteString content) throws IOException {
        ByteString old = content(file);
        ByteString magic = ByteString.copyFromUtf8(file.equals(path) ? MAGIC : MAGIC + "cluster=");
        if (!old.startsWith(magic) && !magic.startsWith(old)) {
            throw new IOException("it has other content; delete it, or choose another file");
        }
        Path part = Files.createTempFile(file.getParent(), ".kvd-", "");
        try {
            try (var output = new FileOutputStream(part.toFile())) {
                content.writeTo(output);
                output.getFD().sync();
            }
            Files.move(part, file, StandardCopyOption.ATOMIC_MOVE);
        } finally {
            Files.deleteIfExists(part);
        }
    }
}
