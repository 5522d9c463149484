import java.io.IOException;
import kvd.LocalMember;

/** Starts two local members, prints their endpoints, and closes only the first after the input. */
final class Members {
    public static void main(String[] args) throws Exception {
        try (var first = LocalMember.start(); var lock = first.client().tryLock("/jobs")) {
            var second = LocalMember.start();
            second.client().tryLock("/jobs").close();
            lock.check();
            System.out.println("started " + first.endpoint() + " " + second.endpoint());
            System.in.readAllBytes();
        } catch (IOException e) {
            System.out.println("error " + e.getMessage());
        }
    }
}
