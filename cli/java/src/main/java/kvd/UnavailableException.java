package kvd;

import io.grpc.Status;

/** No member served the call in time, or the client is closed. Nothing was written. */
public final class UnavailableException extends KvdException {
    private static final long serialVersionUID = 1;

    UnavailableException(String message) {
        super(Status.Code.UNAVAILABLE, message);
    }
}
