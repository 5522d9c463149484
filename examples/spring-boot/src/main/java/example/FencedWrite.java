package example;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.InputStream;
import java.time.Duration;
import kvd.Kvd;
import kvd.Lock;
import kvd.LockBusyException;
import kvd.LockLostException;
import org.springframework.http.ResponseEntity;
import org.springframework.web.bind.annotation.PutMapping;
import org.springframework.web.bind.annotation.RestController;

/** Writes text to /app/result under a lock. After a 500, the outcome is unknown. */
@RestController
class FencedWrite {
    private static final Duration WAIT = Duration.ofSeconds(15);
    private static final Duration TTL = Duration.ofSeconds(10);

    private final Kvd kvd;

    FencedWrite(Kvd kvd) {
        this.kvd = kvd;
    }

    @PutMapping("/")
    ResponseEntity<String> put(InputStream body) throws IOException, InterruptedException {
        boolean written = false;
        try (Lock lock = kvd.tryLock("/locks/app/jobs", WAIT, TTL)) {
            String value = new String(body.readAllBytes(), UTF_8); // the work, which may take long
            lock.put("/app/result", value);
            written = true;
        } catch (LockBusyException | LockLostException e) {
            if (!written) { // a loss after the write does not undo it
                return ResponseEntity.status(409).body("nothing was written");
            }
        }
        return ResponseEntity.ok("written");
    }
}
