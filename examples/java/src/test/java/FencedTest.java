import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.Optional;
import kvd.Kvd;
import kvd.LocalMember;
import kvd.Lock;
import kvd.LockBusyException;
import org.junit.jupiter.api.Test;

/** Each test starts its own member, so kvd must be on the PATH. */
class FencedTest {
    @Test
    void theWorkRunsUnderTheLockAndItsResultIsStored() throws Exception {
        try (var member = LocalMember.start()) {
            Kvd kvd = member.client();
            Fenced.write(kvd, "/locks/app/jobs", "/result", () -> {
                assertThrows(LockBusyException.class, () -> kvd.tryLock("/locks/app/jobs"));
                return "done";
            });
            try (Lock lock = kvd.tryLock("/locks/app/jobs")) {
                assertEquals(Optional.of("done"), lock.get("/result"));
            }
        }
    }
}
