package assent.internal.drivers;

import assent.AssentException;
import assent.AssentException.Code;
import assent.internal.backend.Errors;
import java.sql.SQLException;
import java.sql.SQLFeatureNotSupportedException;
import java.sql.SQLTransactionRollbackException;

/** Creates Assent's own SQLExceptions. Each has an {@link AssentException} as its cause. */
final class Refusals {
    static final String CONNECTION_CLOSED = "08003";
    static final String INVALID_STATE = "25000";
    static final String ACTIVE_TRANSACTION = "25001";
    static final String INVALID_TERMINATION = "2D000";
    static final String INVALID_SAVEPOINT = "3B001";

    private Refusals() {}

    /** Chooses the SQLSTATE, so that frameworks take only a temporary error for one. */
    static SQLException of(AssentException error) {
        if (error.code() == Code.IO) {
            return of("08006", error);
        }
        if (error.code() == Code.DEADLOCK || error.isRetryable()) {
            return new SQLTransactionRollbackException(error.getMessage(), "40001", error);
        }
        return of(INVALID_STATE, error);
    }

    static SQLException of(String sqlState, AssentException error) {
        return new SQLException(error.getMessage(), sqlState, error);
    }

    static SQLException of(String sqlState, String resource, String reason) {
        return of(sqlState, Errors.on(resource, Code.INVALID, resource + ": " + reason));
    }

    static SQLException unsupported(String resource, String reason) {
        AssentException error = Errors.on(resource, Code.REFUSED, resource + ": " + reason);
        return new SQLFeatureNotSupportedException(error.getMessage(), "0A000", error);
    }
}
