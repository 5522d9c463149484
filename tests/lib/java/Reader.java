import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.ExecutionException;
import kvd.Kvd;

/** Reads a key through a login directory with the Java library (see readers.py). */
final class Reader {
    private static Kvd kvd;

    private static String run(String command, String argument) throws Exception {
        if (command.equals("get")) {
            kvd.setTimeout(Duration.ofMillis(Long.parseLong(argument)));
            return "ok " + kvd.etcd().getKVClient().get(ByteSequence.from("key", UTF_8)).get()
                    .getKvs().get(0).getValue();
        }
        if (kvd != null) {
            kvd.close();
        }
        kvd = Kvd.connect(Path.of(argument));
        return "ok";
    }

    public static void main(String[] args) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split(" ", 2);
            try {
                System.out.println(run(words[0], words[1]));
            } catch (IllegalArgumentException | ExecutionException e) {
                System.out.println("error " + e.getMessage().replace('\n', ' '));
            }
        }
    }
}
