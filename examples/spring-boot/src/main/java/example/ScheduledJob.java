package example;

import io.etcd.jetcd.Client;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.provider.etcd.jetcd.EtcdLockProvider;
import net.javacrumbs.shedlock.spring.annotation.EnableSchedulerLock;
import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;

/**
 * Runs on one instance at a time. ShedLock neither renews nor fences this lock, so the job must end
 * within lockAtMostFor. Only mvn package -Pshedlock compiles this file.
 */
@Component
public class ScheduledJob {
    @Scheduled(cron = "*/2 * * * * *")
    @SchedulerLock(name = "report")
    public void run() throws InterruptedException {
        long start = System.currentTimeMillis();
        Thread.sleep(1000); // the work
        System.out.println("job ran from " + start + " to " + System.currentTimeMillis());
    }

    @Configuration
    @EnableScheduling
    @EnableSchedulerLock(defaultLockAtMostFor = "20s")
    static class Locking {
        @Bean
        LockProvider lockProvider(Client client) {
            return new EtcdLockProvider(client);
        }
    }
}
