package kvd;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.protobuf.ByteString;
import io.etcd.jetcd.KV;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

class LockTest extends ClientFixture {
    private static final Duration TTL = Duration.ofSeconds(6);

    @Test
    void aLateRenewalCountsFromWhenItWasSentEvenAfterAFailover() throws Exception {
        first().hang("LeaseKeepAlive");
        second().hang("LeaseKeepAlive");
        Lock lock = kvd().lock("a", Duration.ofSeconds(12));
        var renewal = first().next("LeaseKeepAlive");
        long received = Threads.now();
        assertEquals("true", renewal.header("kvd-background"));
        first().next("LeaseKeepAlive"); // it is repeated without an answer
        failOver();
        second().next("LeaseKeepAlive");
        renewal.reply(FakeMember.renewal(12));

        await(() -> Threads.now() >= received + 6100); // the grant alone has run out
        assertTrue(lock.isHeld(), "the late reply was discarded");
        await(() -> Threads.now() >= received + 10_000);
        assertFalse(lock.isHeld());
    }

    @Test
    void theNoticeComesWithoutAnyCallOfTheApplication() throws Exception {
        first().hang("LeaseKeepAlive");
        awaitLoss(kvd().lock("a", Duration.ofSeconds(3)), "renewed in time");
    }

    @Test
    void aRevokedLeaseIsALoss() throws Exception {
        first().answer("LeaseKeepAlive", FakeMember.renewal(0));
        awaitLoss(kvd().lock("a", TTL), "revoked");
    }

    @Test
    void aKeyWithAnotherTokenIsALossAndABlockedNoticeDelaysNoOther() throws Exception {
        var unblock = new CompletableFuture<Void>();
        var locks = List.of(kvd().lock("a", LONG), kvd().lock("b", LONG));
        locks.forEach(lock -> lock.onLost(new FutureTask<>(unblock::get)));
        first().answer("Range", FakeMember.key(FakeMember.TOKEN + 1));
        try {
            for (Lock lock : locks) {
                awaitLoss(lock, "another client");
                assertThrows(LockLostException.class, lock::close);
            }
        } finally {
            unblock.complete(null);
        }
    }

    @Test
    void aReleaseReportsALossThatWasNotNoticed() throws Exception {
        first().answer("Release", ByteString.EMPTY);
        assertThrows(LockLostException.class, kvd().lock("a")::close);
    }

    @Test
    void aShutdownHookWaitsForTheReleaseOfAnotherThread() throws Exception {
        first().hang("Release");
        Lock lock = kvd().lock("a", LONG);
        var closing = CompletableFuture.runAsync(lock::close);
        var release = first().next("Release");
        var hook = new Thread(lock::close);
        hook.start();
        hook.join(300);
        assertTrue(hook.isAlive());
        release.reply(Message.EMPTY.with(Field.RELEASE_RESPONSE_RELEASED, 1).bytes());
        hook.join();
        assertNull(closing.get());
    }

    @Test
    void anExpiryDuringTheReleaseIsNoLoss() throws Exception {
        first().hang("LeaseKeepAlive");
        first().hang("Release");
        Lock lock = kvd().lock("a", TTL);
        long expiry = Threads.now() + TTL.toMillis();
        first().next("LeaseKeepAlive");
        var closing = CompletableFuture.runAsync(lock::close);
        await(() -> Threads.now() >= expiry);
        first().next("Release").reply(ByteString.EMPTY);
        assertNull(closing.get());
    }

    @Test
    void slowCallsOfWaitersLeaveStreamsForAHolder() throws Exception {
        List.of("Acquire", "Range", "LeaseKeepAlive").forEach(first()::hang);
        var waiters = Stream.generate(() -> inThread(() -> kvd().lock("b", TTL)))
                .limit(FakeMember.STREAM_LIMIT).toList();
        waiters.forEach(waiter -> assertFails(LockLostException.class, waiter));
        var streams = first().calls("LeaseKeepAlive").stream().map(FakeMember.Call::stream);
        assertTrue(streams.distinct().count() < FakeMember.STREAM_LIMIT / 2);

        first().answer("Acquire", FakeMember.grant(FakeMember.TOKEN));
        first().answer("LeaseKeepAlive", FakeMember.renewal(0));
        awaitLoss(kvd().lock("a", TTL), "revoked"); // its renewal has reached the member
    }

    @Test
    void anInterruptedThreadReleasesWithoutANotice() throws Exception {
        var lost = new AtomicBoolean();
        Lock lock = kvd().lock("a");
        lock.onLost(() -> lost.set(true));
        Thread.currentThread().interrupt();
        lock.close();
        assertTrue(Thread.interrupted());
        assertEquals(1, first().calls("Release").size());
        kvd().close();
        assertFalse(lost.get() || lock.isHeld());
    }

    @Test
    void anInterruptedWaiterRevokesItsLease() throws Exception {
        Thread waiter = Thread.currentThread();
        first().handle("Acquire", call -> waiter.interrupt());
        assertThrows(InterruptedException.class, () -> kvd().lock("a"));
        first().next("LeaseRevoke");
    }

    @Test
    void aRemovedWaiterRefusesTheGrantOfARepeatedRequest() throws Exception {
        first().hang("Acquire");
        var waiter = inThread(() -> kvd().lock("a"));
        first().next("Acquire").end(NO_LEADER);
        var repeated = first().next("Acquire");
        var hold = Message.EMPTY.with(Field.LOCK_HOLD_LEASE, FakeMember.LEASE);
        first().answer("Inspect", Message.EMPTY.with(Field.LOCK_INSPECT_RESPONSE_LAST_FORCED,
                Message.EMPTY.with(Field.FORCED_RELEASE_HOLD, hold.bytes()).bytes()).bytes());
        repeated.reply(FakeMember.grant(FakeMember.TOKEN + 1));
        assertFails(LockLostException.class, waiter);
    }

    @Test
    void anOutageIsNotReportedAsBusy() {
        first().hang("Acquire");
        kvd().setTimeout(Duration.ofMillis(300));
        assertThrows(UnavailableException.class, () -> kvd().tryLock("a"));
    }

    @Test
    void waitersWatchesAndWritesLeaveStreamsForRenewals() throws Exception {
        int count = 3 * FakeMember.STREAM_LIMIT;
        kvd().setTimeout(LONG);
        KV keys = kvd().etcd().getKVClient();
        var watches = kvd().etcd().getWatchClient();
        Lock lock = kvd().lock("a", Duration.ofSeconds(12));
        first().hang("Acquire");
        first().hang("Put");
        for (int i = 0; i < count; i++) {
            inThread(() -> kvd().lock("b", LONG));
            watches.watch(KEY, response -> { });
        }
        await(() -> first().open("Acquire") >= count && first().open("Watch") >= count);
        for (int i = 0; i < count; i++) {
            keys.put(KEY, KEY);
            inThread(() -> lock.put("key", "value"));
        }
        await(() -> first().open("Put") >= Threads.MAX_CALLS);
        first().calls("LeaseKeepAlive").clear();
        first().next("LeaseKeepAlive");
        assertTrue(lock.isHeld());
        var clients = first().calls("Put").stream().map(FakeMember.Call::client).toList();
        assertTrue(Collections.frequency(clients, clients.get(0)) <= Threads.MAX_CALLS);
    }

    @Test
    void closingTheClientLosesAHeldLockWithoutReleasingIt() throws Exception {
        Lock lock = kvd().lock("a", LONG);
        kvd().close();
        awaitLoss(lock, "closed");
        assertEquals(0, first().calls("Release").size() + first().calls("LeaseRevoke").size());
        assertThrows(UnavailableException.class, () -> kvd().lock("a"));
    }
}
