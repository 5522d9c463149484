package kvd;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.protobuf.ByteString;
import io.etcd.jetcd.api.LeaseGrantRequest;
import io.etcd.jetcd.api.LeaseGrantResponse;
import io.etcd.jetcd.api.LeaseKeepAliveRequest;
import io.grpc.Status;
import java.time.Duration;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

class RenewalTest extends ClientFixture {
    private static final Duration TTL = Duration.ofSeconds(12);

    private static long leaseOf(FakeMember.Call call) {
        return Message.parse(LeaseKeepAliveRequest.parser(), call.body()).getID();
    }

    /** The leases are 1, 2 and so on. Nothing but their renewals can lose a lock. */
    @BeforeEach
    void grantDistinctLeases() {
        var last = new AtomicLong();
        first().handle("LeaseGrant", call -> call.reply(LeaseGrantResponse.newBuilder()
                .setTTL(Message.parse(LeaseGrantRequest.parser(), call.body()).getTTL())
                .setID(last.incrementAndGet()).build().toByteString()));
        first().hang("Inspect");
        first().hang("LeaseKeepAlive");
    }

    @Test
    void moreLeasesThanStreamsAreRenewedAtOnce() throws Exception {
        int count = 3 * FakeMember.STREAM_LIMIT;
        for (int i = 0; i < count; i++) {
            kvd().lock("a" + i, TTL);
        }
        var renewed = new HashSet<Long>();
        while (renewed.size() < count) {
            renewed.add(leaseOf(first().next("LeaseKeepAlive")));
        }
    }

    @Test
    void aShortLeaseIsRenewedOnScheduleAndNotAfterALongOne() throws Exception {
        kvd().lock("short", TTL);
        kvd().lock("long", TTL.plusSeconds(3));
        var unanswered = first().next("LeaseKeepAlive");
        var other = first().next("LeaseKeepAlive");
        assertEquals(Set.of(1L, 2L), Set.of(leaseOf(unanswered), leaseOf(other)));
        assertNotSame(unanswered.stream(), other.stream());
        assertEquals(1, leaseOf(first().next("LeaseKeepAlive")));
    }

    @Test
    void anUnansweredRenewalIsRepeatedOnANewStreamAndStillCounts() throws Exception {
        Lock lock = kvd().lock("a", TTL);
        var unanswered = first().next("LeaseKeepAlive");
        assertNotSame(unanswered.stream(), first().next("LeaseKeepAlive").stream());
        unanswered.reply(FakeMember.renewal(0));
        awaitLoss(lock, "expired or was revoked");
    }

    @Test
    void aDeniedRenewalEndsOnlyItsOwnLease() throws Exception {
        Set<Object> ended = ConcurrentHashMap.newKeySet();
        Set<Long> renewed = ConcurrentHashMap.newKeySet();
        Lock denied = kvd().lock("a", TTL);
        Lock kept = kvd().lock("b", TTL);
        var oldest = first().next("LeaseKeepAlive");
        first().next("LeaseKeepAlive");
        ByteString renewal = FakeMember.renewal(TTL.toSeconds());
        first().handle("LeaseKeepAlive", call -> {
            if (leaseOf(call) == 1 && ended.add(call.stream())) {
                call.end(Status.PERMISSION_DENIED);
            } else if (!ended.contains(call.stream())) {
                call.reply(renewal);
                renewed.add(leaseOf(call));
            }
        });
        oldest.end(Status.PERMISSION_DENIED);

        awaitLoss(denied, "cannot be renewed");
        await(() -> renewed.contains(2L));
        assertTrue(kept.isHeld());
    }
}
