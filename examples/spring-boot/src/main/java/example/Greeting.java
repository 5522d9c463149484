package example;

import org.springframework.beans.factory.annotation.Value;
import org.springframework.cloud.context.config.annotation.RefreshScope;
import org.springframework.http.ResponseEntity;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/** Live configuration: Spring creates this bean again after each release. */
@RefreshScope
@RestController
class Greeting {
    @Value("${greeting:hello}")
    private String greeting;

    @GetMapping(path = "/", produces = "text/plain")
    public ResponseEntity<String> greet() {
        return ResponseEntity.ok()
                .header("X-Worker", Long.toString(ProcessHandle.current().pid()))
                .body(greeting);
    }
}
