package kvd;

import io.grpc.Status;

/** The write was applied, but its response was too large. A transaction took either branch. */
public final class ReplyLostException extends KvdException {
    private static final long serialVersionUID = 1;

    ReplyLostException(Status status) {
        super(status.getCode(), Failure.describe(status));
    }
}
