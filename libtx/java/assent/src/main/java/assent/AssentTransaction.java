package assent;

import jakarta.transaction.Transaction;
import java.time.Duration;

/**
 * A transaction, with what Assent offers beyond Jakarta Transactions.
 *
 * <p>After an {@link AssentException} from one of these methods the transaction can only roll back, even if the program
 * catches it. The exception is {@link AssentException.Code#LOCKED}. A refused argument has the same effect, except in
 * the methods whose names begin with "set".
 */
public interface AssentTransaction extends Transaction {
    /**
     * Returns the id for txadmin and {@link Assent#outcome}. A call before the commit makes the coordinators log the
     * outcome. If the transaction began without a session, the id is empty, and the call makes a writer roll back.
     */
    String id();

    /** Sets the name that txadmin shows, such as "checkout 4711". It must contain no secret. */
    void setName(String name);

    /**
     * Sets the isolation level of every connection of this transaction.
     *
     * @param level one of the constants {@code TRANSACTION_*} of {@link java.sql.Connection}
     * @throws IllegalStateException if the transaction already has a connection
     */
    void setIsolation(int level);

    /**
     * Makes the databases refuse writes on every connection of this transaction.
     *
     * @throws IllegalStateException if the transaction already has a connection
     */
    void setReadOnly();

    /** Lets the commit return as soon as its outcome is certain. Agents then commit the branches. */
    void returnWhenLogged();

    /**
     * Makes the branch on this resource commit after the other databases, so that its row locks protect them too.
     *
     * <p>Without this call, a branch commits last if it has taken an explicit lock, or has written before another one
     * has read. Call it for a lock that the statements do not show, such as a function's. Only your marks count then.
     */
    void commitLast(String resource);

    /**
     * Has the resource's agent execute a statement in this transaction. For Redis, the statement is a command's name,
     * and the values are its arguments.
     *
     * @param values each is null, a string, a number, a boolean, a {@code byte[]}, a UUID, an enum, or a date or time
     *     of {@code java.time}
     */
    Rows execute(String resource, String statement, Object... values);

    /** Takes an exclusive lock until this transaction is finished. The wait ends with the transaction's timeout. */
    default void lock(String name) {
        lock(name, LockMode.EXCLUSIVE, NamedLock.FOREVER);
    }

    /** Takes a lock until this transaction is finished. Call it before the transaction reads anything. */
    void lock(String name, LockMode mode, Duration wait);

    /** Lets this transaction commit only if the lock has not been lost. */
    void requireLock(NamedLock lock);

    /** Opens a call to a service that {@linkplain Assent#join joins}. The commit then needs the service's vote. */
    Call call(String service);

    /** Returns the context for one request to a C service that takes part as this resource. */
    String export(String resource);

    /** Returns whether this is a service's part of its caller's transaction. */
    boolean isJoined();
}
