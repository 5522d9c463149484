import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Path;
import java.util.Optional;
import kvd.Kvd;
import kvd.Lock;
import kvd.LockBusyException;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Each test starts its own member, so kvd must be on the PATH. */
class FencedTest {
    private Process member;
    private Kvd kvd;

    @BeforeEach
    void startMember(@TempDir Path directory) throws IOException {
        String url;
        try (var unused = new ServerSocket(0, 1, InetAddress.getByName("127.0.0.1"))) {
            url = "http://127.0.0.1:" + unused.getLocalPort();
        }
        String peerUrl = "unix://" + directory.resolve("peer.sock");
        var command = new ProcessBuilder("kvd", "--data-dir", directory.resolve("data").toString(),
                "--listen-client-urls", url, "--advertise-client-urls", url, "--log-level", "error",
                "--listen-peer-urls", peerUrl, "--initial-advertise-peer-urls", peerUrl);
        command.environment().clear(); // it may name the configuration of a real member
        member = command.redirectError(ProcessBuilder.Redirect.INHERIT).start();
        kvd = Kvd.connectPlaintext(url); // the first call waits for the member
    }

    @AfterEach
    void stopMember() throws InterruptedException {
        if (member != null) {
            kvd.close();
            member.destroyForcibly().waitFor();
        }
    }

    @Test
    void theWorkRunsUnderTheLockAndItsResultIsStored() throws Exception {
        Fenced.write(kvd, "/jobs", "/result", () -> {
            assertThrows(LockBusyException.class, () -> kvd.tryLock("/jobs"));
            return "done";
        });
        try (Lock lock = kvd.tryLock("/jobs")) {
            assertEquals(Optional.of("done"), lock.get("/result"));
        }
    }
}
