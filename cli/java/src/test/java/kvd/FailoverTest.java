package kvd;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.protobuf.ByteString;
import io.etcd.jetcd.api.ResponseHeader;
import io.etcd.jetcd.api.WatchRequest;
import io.etcd.jetcd.api.WatchResponse;
import io.etcd.jetcd.options.WatchOption;
import java.time.Duration;
import org.junit.jupiter.api.Test;

class FailoverTest extends ClientFixture {
    private void awaitRefusal(Lock lock, String reason) throws InterruptedException {
        kvd().setTimeout(Duration.ofMillis(100));
        await(() -> assertThrows(UnavailableException.class, () -> lock.get("key"))
                .getMessage().contains(reason));
    }

    @Test
    void aRestoreThatPutsTheKeyBehindAnotherIsALoss() throws Exception {
        Lock lock = kvd().lock("a", LONG);
        first().next("Range");
        second().claim(1, 1);
        second().answer("Inspect", FakeMember.queue(FakeMember.TOKEN - 1));
        failOver();
        awaitLoss(lock, "restore");
    }

    @Test
    void anElectionCostsNoFurtherHandshakes() throws Exception {
        Lock lock = kvd().lock("a", LONG);
        second().calls("MemberList").clear();
        first().stop();
        await(() -> second().calls("MemberList").size() >= 8);
        failOver();
        lock.put("key", "value");
        var clients = second().calls("MemberList").stream().map(call -> call.client());
        assertEquals(2, clients.distinct().count()); // one for calls, and one for streams
    }

    @Test
    void anotherClusterIsRefused() throws Exception {
        Lock lock = kvd().lock("a", LONG);
        second().claim(2, 0);
        failOver();
        first().stop();
        awaitRefusal(lock, "another cluster");
    }

    @Test
    void aRecoveryEndsTheUseOfTheReplacedCluster() throws Exception {
        Lock lock = kvd().lock("a", LONG);
        first().hang("Acquire");
        first().calls("Acquire").clear();
        var waiter = inThread(() -> kvd().lock("b", LONG));
        first().next("Acquire");
        second().claim(1, 1);
        second().answer("MemberList", ByteString.EMPTY);
        first().handle("Put", call -> call.end(NO_LEADER)); // the waiter's probes still pass
        lock.put("key", "value");
        assertTrue(waiter.get().isHeld());

        second().stop();
        awaitRefusal(lock, "a recovery has replaced");
    }

    @Test
    void aWatchResumesBeforeItsBacklogAndFreesItsStream() throws Exception {
        var watcher = kvd().etcd().getWatchClient()
                .watch(KEY, WatchOption.builder().withRevision(3).build(), response -> { });
        var call = first().next("Watch");
        call.stream().sendMessage(WatchResponse.newBuilder().setCreated(true)
                .setHeader(ResponseHeader.newBuilder().setRevision(20)).build().toByteString());
        call.end(NO_LEADER);

        var resumed = first().next("Watch");
        assertEquals(3,
                WatchRequest.parseFrom(resumed.body()).getCreateRequest().getStartRevision());
        watcher.close();
        await(resumed.stream()::isCancelled);
    }
}
