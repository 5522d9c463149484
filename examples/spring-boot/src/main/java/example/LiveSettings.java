package example;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.nio.file.Path;
import java.util.Objects;
import kvd.Kvd;
import kvd.Settings;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Profile;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/** Typed settings from one key, without kvctl reload. The first start needs that key. */
@Configuration
@Profile("settings")
class LiveSettings {
    record Config(String greeting) {
        Config {
            Objects.requireNonNull(greeting, "greeting"); // an exception rejects the document
        }
    }

    @Bean
    Settings<Config> settings(Kvd kvd, ObjectMapper json) throws InterruptedException {
        return kvd.settings("/app/settings.json", // Spring closes them
                document -> json.readValue(document, Config.class), Path.of("settings.cache"));
    }

    @Profile("settings")
    @RestController
    record Greeter(Settings<Config> settings) {
        @GetMapping(path = "/settings", produces = "text/plain")
        String greet() {
            return settings.current().greeting();
        }
    }
}
