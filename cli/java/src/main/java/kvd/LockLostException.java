package kvd;

import io.grpc.Status;

/** The lock or the queue position is gone. This call wrote nothing; earlier writes remain. */
public final class LockLostException extends KvdException {
    private static final long serialVersionUID = 1;

    LockLostException(String message) {
        super(Status.Code.FAILED_PRECONDITION, message);
    }
}
