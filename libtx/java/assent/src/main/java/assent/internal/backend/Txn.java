package assent.internal.backend;

import assent.AssentException;
import assent.LockMode;
import assent.NamedLock;
import java.util.List;
import java.util.Optional;

/**
 * A backend's transaction. Operations are called one at a time, from any thread, and none follows the end. The other
 * methods may be called at any time, also after the end, and never wait for the network.
 */
public interface Txn {
    // Operations

    /**
     * Begins the branch, or leaves an idle session of PostgreSQL to the caller as {@code TXN_ANNOUNCED} does. It takes
     * over the link even if it fails: the transaction's end releases it.
     */
    void enlist(String resource, Link link);

    /** See {@code txn_exec_typed()} and {@code txn_watch_writes()}. */
    Executed execute(String resource, String statement, List<Value> values, boolean watchesWrites);

    /** See {@code txn_lock()}. A negative wait has no limit. */
    void lock(String name, LockMode mode, int waitMs);

    /** See {@code txn_require_lock()}. The lock is from this backend, and is not closed during the call. */
    void requireLock(NamedLock lock);

    /** See {@code txn_export()}. */
    String export(String resource);

    /** See {@code txn_commit_last()}. */
    void commitLast(String resource);

    // Operations that end the transaction and release its links, whatever their result

    /** Returns normally if the commit is certain, also after {@code TX_ETIMEOUT}. */
    void commit(boolean awaitsBranches);

    /** Takes the commit's place in a joined transaction. It may release a link later; see {@code tx_conn_keep()}. */
    void vote();

    /** Rolls back. A joined transaction gives the reason to its caller. */
    void rollback(AssentException reason);

    // At any time

    /** See {@code txn_id()}: reading it before the commit makes the coordinator log the outcome. */
    String id();

    /** See {@code txn_set_name()}. */
    void setName(String name);

    /** See {@code txn_call()}. The call may be used after the end, and then fails. */
    HookCall call(String service);

    /** See {@code txn_abstain()}. If the vote is a yes, the reason for the rollback is not sent. */
    void abstain();

    /** See {@code txn_forbid_retry()}. */
    void forbidRetry();

    /** See {@code txn_is_retry_forbidden()}. It is final after the end, which can prove that a service has joined. */
    boolean isRetryForbidden();

    /** Returns the error of {@code txn_check()}: the transaction is the victim of a deadlock. */
    Optional<AssentException> check();

    /** See {@code txn_interrupt()}. */
    void interrupt();

    /** See {@code tx_conn_note_write()}. */
    void noteWrite(Link link);

    /** Reports a NOTIFY or LISTEN, after which libtx avoids a PREPARE if it can. */
    default void noteNotify(Link link) {}

    /** See {@code tx_conn_note_result()}. */
    default void noteStatus(Link link, Link.Status status) {}

    /** See {@code tx_conn_announce()}. {@code sql} is null if the text is unknown. */
    Optional<String> announce(Link link, String sql);

    /** Returns a joined transaction's vote, after its end. */
    String voteText();

    /** Makes the end call {@code txn_trace()}. */
    default void keepTrace() {}

    /** Returns the trace if the transaction has ended after {@link #keepTrace}. The stand-in has none. */
    default Optional<Trace> trace() {
        return Optional.empty();
    }
}
