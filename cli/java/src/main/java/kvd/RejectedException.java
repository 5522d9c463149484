package kvd;

import io.grpc.Status;

/** The cluster rejected the call, as for a missing permission. Nothing was written. */
public final class RejectedException extends KvdException {
    private static final long serialVersionUID = 1;

    RejectedException(Status status) {
        super(status.getCode(), Failure.describe(status));
    }
}
