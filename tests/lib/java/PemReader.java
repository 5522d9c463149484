import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.ExecutionException;
import kvd.Kvd;

/** Reads a key for each line ENDPOINTS CA CERTIFICATE KEY [TIMEOUT_MS [LEASE]]. - is null. */
final class PemReader {
    private static Path path(String word) {
        return word.equals("-") ? null : Path.of(word);
    }

    public static void main(String[] args) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split(" ");
            try (var kvd = Kvd.connect(words[0], path(words[1]), path(words[2]), path(words[3]))) {
                if (words.length > 4) {
                    kvd.setTimeout(Duration.ofMillis(Long.parseLong(words[4])));
                }
                if (words.length > 5) { // this call uses the connections of watches
                    kvd.etcd().getLeaseClient().keepAliveOnce(Long.parseLong(words[5])).get();
                }
                System.out.println("ok " + kvd.etcd().getKVClient()
                        .get(ByteSequence.from("key", UTF_8)).get().getKvs().get(0).getValue());
            } catch (IllegalArgumentException | ExecutionException e) {
                System.out.println("error " + e.getMessage().replace('\n', ' '));
            }
        }
    }
}
