package kvd;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.google.protobuf.ByteString;
import java.io.DataInputStream;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.List;
import java.util.concurrent.ExecutionException;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(60)
class ConnectionTest {
    private static final int PREFACE_BYTES = 24;
    private static final int DATA = 0;
    private static final int RST_STREAM = 3;
    private static final byte[] EMPTY_SETTINGS = {0, 0, 0, 4, 0, 0, 0, 0, 0};

    private final Threads threads = new Threads();

    @AfterEach
    void stopThreads() {
        threads.close();
    }

    private Connection connect(Endpoint endpoint) {
        return new Connection(endpoint, endpoint.resolve().get(0), null, threads.callLoop(),
                threads.workers());
    }

    @Test
    void closingCancelsNoCall() throws Exception {
        try (var listener = new ServerSocket(0, 1, InetAddress.getByName("127.0.0.1"))) {
            Connection connection = connect(new Endpoint("127.0.0.1", listener.getLocalPort()));
            var reply = connection.call("a/Acquire", ByteString.EMPTY, Connection.NO_TIMEOUT);
            try (Socket socket = listener.accept()) {
                socket.setSoTimeout(60_000);
                socket.getOutputStream().write(EMPTY_SETTINGS);
                var frames = new DataInputStream(socket.getInputStream());
                frames.skipNBytes(PREFACE_BYTES);
                while (frames.read() == 0) { // the first of three bytes of the length
                    int length = frames.readUnsignedShort();
                    int type = frames.read();
                    frames.skipNBytes(5 + length); // flags, stream ID and payload
                    assertNotEquals(RST_STREAM, type);
                    if (type == DATA) {
                        connection.close();
                    }
                }
            }
            assertThrows(ExecutionException.class, reply::get);
        }
    }

    @Test
    void itNeverReconnects() throws Exception {
        var member = new FakeMember();
        Endpoint endpoint = member.endpoint();
        Connection connection = connect(endpoint);
        connection.probe(Connection.NO_TIMEOUT).get();
        member.stop();
        ClientFixture.await(() -> !connection.isOpen());
        member.start(endpoint.port());
        for (int i = 0; i < 3; i++) {
            assertThrows(ExecutionException.class, connection.probe(Connection.NO_TIMEOUT)::get);
        }
        connection.close();
        member.stop();
    }

    @Test
    void endpointsAreValidated() {
        assertEquals("[a_b:1, [::1]:2, c:2379]",
                Endpoint.parseList("a_b:1, http://[::1]:2/,c").toString());
        for (String bad : List.of("", "a,,b", "a:0", "a:65536", "::1", "/etc/kvd", "https://a:1")) {
            assertThrows(IllegalArgumentException.class, () -> Kvd.connectPlaintext(bad), bad);
        }
    }
}
