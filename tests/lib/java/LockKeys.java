package kvd;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.vertx.core.json.JsonArray;
import io.vertx.core.json.JsonObject;
import java.io.IOException;

/** Prints the key for each lock-key vector on standard input, as a JSON list. */
final class LockKeys {
    public static void main(String[] args) throws IOException {
        var vectors = new JsonArray(new String(System.in.readAllBytes(), UTF_8));
        var keys = new JsonArray();
        for (int i = 0; i < vectors.size(); i++) {
            JsonObject vector = vectors.getJsonObject(i);
            keys.add(Hold.key(vector.getString("name"), Long.parseLong(vector.getString("lease"))));
        }
        System.out.println(keys);
    }
}
