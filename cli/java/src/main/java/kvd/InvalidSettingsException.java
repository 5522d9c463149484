package kvd;

import io.grpc.Status;

/** The key of the settings is missing or empty, or the parser has rejected its value. */
public final class InvalidSettingsException extends KvdException {
    private static final long serialVersionUID = 1;

    InvalidSettingsException(String message, Throwable cause) {
        super(Status.Code.INVALID_ARGUMENT, message);
        initCause(cause);
    }
}
