import static java.nio.charset.StandardCharsets.UTF_8;

import io.vertx.core.json.JsonObject;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.concurrent.atomic.AtomicInteger;
import kvd.InvalidSettingsException;
import kvd.Kvd;
import kvd.KvdException;
import kvd.Settings;

/**
 * The counterpart of settings_app.py. A JVM is slow to start, so each line of input stands for a
 * new process: it has KEY, CACHE, LOGIN_DIR and PATIENT between tabs. An empty line stops that
 * application.
 */
final class SettingsApp {
    private static Integer parse(byte[] document) {
        String text = new String(document, UTF_8);
        String json = text.replaceFirst("^\uFEFF", "");
        int port = json.isEmpty() ? 0 : new JsonObject(json).getInteger("port");
        if (port == -1) {
            throw new StackOverflowError("crash");
        }
        if (json.equals(text) || port == 0) {
            return port;
        }
        return port == 77 ? Integer.valueOf(78) : null;
    }

    private static String describe(KvdException error) {
        return (error instanceof InvalidSettingsException ? "invalid " : "failed ")
                + error.getMessage().replace('\n', ' ');
    }

    private static void show(Settings<Integer> settings) throws InterruptedException {
        var first = new AtomicInteger();
        var second = new AtomicInteger();
        settings.onChange(first::set);
        settings.onChange(port -> {
            second.set(port);
            Thread.currentThread().interrupt();
            throw new IllegalStateException("a faulty listener");
        });
        for (String last = ""; true; Thread.sleep(50)) {
            String notified = first.get() == second.get() ? "" + first : first + "/" + second;
            String state = settings.current() + " " + notified + " "
                    + settings.error().map(SettingsApp::describe).orElse("ok");
            if (!state.equals(last)) {
                System.out.println(state);
                last = state;
            }
            if (notified.equals("999")) {
                settings.close();
            }
        }
    }

    private static void run(String key, String cache, String login) {
        try (var kvd = Kvd.connect(Path.of(login))) {
            kvd.setTimeout(Duration.ofMinutes(2));
            show(kvd.settings(key, SettingsApp::parse, cache.isEmpty() ? null : Path.of(cache)));
        } catch (KvdException e) {
            System.out.println("refused " + describe(e));
        } catch (InterruptedException e) {
            System.out.println("closed");
        }
    }

    public static void main(String[] args) throws Exception {
        var patience = Settings.class.getDeclaredField("cachePatienceMs");
        patience.setAccessible(true);
        long usual = patience.getLong(null);
        var input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split("\t", -1);
            patience.setLong(null, words[3].isEmpty() ? usual : Duration.ofMinutes(2).toMillis());
            var application = new Thread(() -> run(words[0], words[1], words[2]));
            application.start();
            input.readLine();
            application.interrupt();
            application.join();
            while (Thread.getAllStackTraces().values().stream().anyMatch(
                    stack -> Arrays.toString(stack).contains("kvd.Settings."))) {
                Thread.sleep(50); // the test fails if the client's close leaves such a thread
            }
            System.out.println("stopped");
            System.err.println("stopped");
        }
    }
}
