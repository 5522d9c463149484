package kvd;

import io.grpc.Status;

/** The write may have been applied, or may still be applied. */
public final class UnknownOutcomeException extends KvdException {
    private static final long serialVersionUID = 1;

    UnknownOutcomeException(String reason) {
        super(Status.Code.UNKNOWN, "the write may have been applied: " + reason);
    }
}
