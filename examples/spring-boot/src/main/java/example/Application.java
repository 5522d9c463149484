package example;

import java.nio.file.Path;
import kvd.Kvd;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.scheduling.annotation.EnableScheduling;

/** KVCTL_CONTEXT is a directory from kvctl login --dir, and CONFIG_DIR is that of reload.sh. */
@EnableScheduling
@SpringBootApplication
public class Application {
    public static void main(String[] args) {
        SpringApplication.run(Application.class, args);
    }

    @Bean
    Kvd kvd(@Value("${KVCTL_CONTEXT}") String loginDirectory) {
        return Kvd.connect(Path.of(loginDirectory)); // Spring closes it
    }
}
