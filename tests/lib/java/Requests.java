import java.util.ArrayList;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import kvd.Kvd;

/** Serves requests that each take a lock, on virtual threads. It is compiled for Java 17. */
final class Requests {
    private static final int THREADS = 100;
    private static final int NAMES = 80; // so that some requests wait

    private Requests() { }

    public static void main(String[] args) throws Exception {
        var threads = (ExecutorService) Executors.class
                .getMethod("newVirtualThreadPerTaskExecutor").invoke(null);
        try (var kvd = Kvd.connectPlaintext(args[0])) {
            var requests = new ArrayList<Future<?>>();
            for (int i = 0; i < THREADS; i++) {
                String name = "/locks/" + i % NAMES;
                requests.add(threads.submit(() -> {
                    try (var lock = kvd.lock(name)) {
                        int count = Integer.parseInt(lock.get("/counts" + name).orElse("0"));
                        return lock.put("/counts" + name, String.valueOf(count + 1));
                    }
                }));
            }
            for (var request : requests) {
                request.get();
            }
        }
    }
}
