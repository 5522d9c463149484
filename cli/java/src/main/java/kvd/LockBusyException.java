package kvd;

/** The lock has another holder, which the message names if it is known. */
public final class LockBusyException extends Exception {
    private static final long serialVersionUID = 1;

    LockBusyException(String message) {
        super(message);
    }
}
