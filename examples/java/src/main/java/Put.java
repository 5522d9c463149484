import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.vertx.core.json.JsonObject;
import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.concurrent.TimeUnit;

/**
 * Writes a key over mutual TLS, with a directory from kvctl login --dir.
 *
 * <pre>java -cp 'target/classes:target/lib/*' Put /etc/app/kvd KEY VALUE</pre>
 */
public final class Put {
    public static void main(String[] args) throws Exception {
        if (args.length != 3) {
            System.err.println("usage: Put LOGIN_DIR KEY VALUE");
            System.exit(2);
        }
        try (Client client = connect(args[0])) {
            client.getKVClient()
                    .put(ByteSequence.from(args[1], UTF_8), ByteSequence.from(args[2], UTF_8))
                    .get(30, TimeUnit.SECONDS);
        }
    }

    private static Client connect(String dir) throws IOException {
        JsonObject login = new JsonObject(Files.readString(Path.of(dir, "renewal.json")));
        String[] endpoints = Arrays.stream(login.getString("endpoints").split(","))
                .map(endpoint -> endpoint.contains("://") ? endpoint : "https://" + endpoint)
                .toArray(String[]::new);

        // Set no authority(): each member's certificate names only its own addresses.
        return Client.builder()
                .endpoints(endpoints)
                .sslContext(tls -> tls.trustManager(new File(dir, "ca.crt"))
                        .keyManager(new File(dir, "client.crt"), new File(dir, "client.key")))
                .build();
    }

    private Put() {}
}
