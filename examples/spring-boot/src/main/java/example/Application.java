package example;

import io.etcd.jetcd.Client;
import io.vertx.core.json.JsonObject;
import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;

/** KVCTL_CONTEXT is a directory from kvctl login --dir, and CONFIG_DIR is that of reload.sh. */
@SpringBootApplication
public class Application {
    public static void main(String[] args) {
        SpringApplication.run(Application.class, args);
    }

    @Bean
    Client kvd(@Value("${KVCTL_CONTEXT}") String dir) throws IOException {
        var login = new JsonObject(Files.readString(Path.of(dir, "renewal.json")));
        return Client.builder()
                .endpoints(Arrays.stream(login.getString("endpoints").split(","))
                        .map(endpoint -> endpoint.contains("://") ? endpoint : "https://" + endpoint)
                        .toArray(String[]::new))
                .sslContext(tls -> tls.trustManager(new File(dir, "ca.crt"))
                        .keyManager(new File(dir, "client.crt"), new File(dir, "client.key")))
                .build();
    }
}
