package kvd;

import io.grpc.Status;

/** The lock, or the position in its wait queue, is gone. The call wrote nothing. */
public final class LockLostException extends KvdException {
    private static final long serialVersionUID = 1;

    LockLostException(String message) {
        super(Status.Code.FAILED_PRECONDITION, message);
    }
}
