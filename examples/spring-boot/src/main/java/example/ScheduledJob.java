package example;

import kvd.Kvd;
import kvd.Lock;
import kvd.LockBusyException;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;

/** Runs on one instance at a time, however long it takes, and completes at most once per period. */
@Component
class ScheduledJob {
    private static final long PERIOD_MS = 2000;
    private static final String LAST_RUN = "/app/last-report";

    private final Kvd kvd;

    ScheduledJob(Kvd kvd) {
        this.kvd = kvd;
    }

    @Scheduled(fixedRate = PERIOD_MS)
    void run() throws InterruptedException {
        try (Lock lock = kvd.tryLock("/locks/app/report")) {
            long start = System.currentTimeMillis();
            long last = lock.get(LAST_RUN).map(Long::parseLong).orElse(0L);
            if (start / PERIOD_MS <= last / PERIOD_MS) {
                return; // another instance has completed this period's run
            }
            for (int step = 0; step < 10; step++) {
                lock.check();
                Thread.sleep(100); // the work
            }
            lock.put(LAST_RUN, Long.toString(start));
            System.out.println("job ran from " + start + " to " + System.currentTimeMillis());
        } catch (LockBusyException e) {
            // Another instance is running the job.
        }
    }
}
