package kvd;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import io.etcd.jetcd.api.LeaseGrantResponse;
import org.junit.jupiter.api.Test;

class HoldTest {
    @Test
    void theClockAloneEndsAHoldBeforeItsLeaseAndForGood() {
        var threads = new Threads();
        var grant = LeaseGrantResponse.newBuilder().setTTL(600).build();
        var hold = new Hold("a", grant, Threads.now() - 598_000, threads);
        hold.grant(1);
        assertFalse(hold.isAlive());
        hold.extend(Threads.now());
        assertThrows(LockLostException.class, hold::check);
        threads.close();
    }
}
