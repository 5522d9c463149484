package example;

import io.etcd.jetcd.Client;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;

/** ENDPOINTS lists the URLs of all members, and CONFIG_DIR is the directory of reload.sh. */
@SpringBootApplication
public class Application {
    public static void main(String[] args) {
        SpringApplication.run(Application.class, args);
    }

    @Bean
    Client kvd(@Value("${ENDPOINTS}") String[] endpoints) {
        return Client.builder().endpoints(endpoints).build();
    }
}
