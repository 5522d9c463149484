package example;

import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.nio.file.Path;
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
    record Config(String greeting) { }

    @Bean
    Settings<Config> settings(Kvd kvd, ObjectMapper json) throws InterruptedException {
        return kvd.settings("/app/settings.json", // Spring closes them
                document -> parse(json, document), Path.of("settings.cache"));
    }

    /** An exception rejects the document, and is logged. Jackson's own could quote a password. */
    private static Config parse(ObjectMapper json, byte[] document) throws IOException {
        try {
            Config config = json.readValue(document, Config.class);
            if (config == null || config.greeting() == null) {
                throw new IOException("greeting is missing");
            }
            return config;
        } catch (JsonProcessingException e) {
            var at = e.getLocation();
            throw new IOException("invalid JSON or setting"
                    + (at == null ? "" : " at " + at.offsetDescription()));
        }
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
