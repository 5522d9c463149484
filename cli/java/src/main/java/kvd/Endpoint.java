package kvd;

import io.grpc.Status;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.UnknownHostException;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** A member's address. An IPv6 host includes its brackets. */
record Endpoint(String host, int port) {
    private static final int DEFAULT_PORT = 2379;
    private static final int MAX_PORT = 65535;
    private static final Pattern FORM =
            Pattern.compile("(?:https?://)?([\\w.-]+|\\[[\\p{XDigit}:.]+])(?::(\\d{1,5}))?/?");

    static Optional<Endpoint> parse(String url) {
        Matcher parts = FORM.matcher(url.strip());
        if (!parts.matches()) {
            return Optional.empty();
        }
        int port = parts.group(2) == null ? DEFAULT_PORT : Integer.parseInt(parts.group(2));
        return port == 0 || port > MAX_PORT
                ? Optional.empty() : Optional.of(new Endpoint(parts.group(1), port));
    }

    static List<Endpoint> parseList(String urls) {
        return Arrays.stream(urls.split(",", -1)).map(url -> parse(url).orElseThrow(() ->
                new IllegalArgumentException("the endpoint \"" + url + "\" is not HOST:PORT")))
                .toList();
    }

    /** Whether a URL that the source advertises would lead to the same host from here. */
    boolean isUsableVia(Endpoint source) {
        boolean wildcard = host.equals("0.0.0.0") || host.equals("[::]");
        return !wildcard && (!isLoopback() || source.isLoopback());
    }

    private boolean isLoopback() {
        return host.matches("127\\.[\\d.]+|localhost|\\[::1]");
    }

    /** Blocks during the DNS lookup. */
    List<InetSocketAddress> resolve() {
        try {
            return Arrays.stream(InetAddress.getAllByName(host))
                    .map(address -> new InetSocketAddress(address, port)).toList();
        } catch (UnknownHostException e) {
            throw Status.UNAVAILABLE.withDescription("unknown host").asRuntimeException();
        }
    }

    @Override
    public String toString() {
        return host + ":" + port;
    }
}
