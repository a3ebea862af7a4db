package assent.internal.drivers;

/**
 * Recognizes Hibernate 7 when it restores the lock timeout after a query. Under JTA it has already closed the
 * connection that it uses for this, and no event announces the call. The branch still has that session.
 */
final class LockTimeouts {
    private static final String HANDLER = "org.hibernate.sql.exec.internal.LockTimeoutHandler";

    private LockTimeouts() {}

    /** Walks the whole stack, so call it only for a closed connection. */
    static boolean isRestoring() {
        return StackWalker.getInstance().walk(frames -> frames.anyMatch(frame -> frame.getClassName().equals(HANDLER)));
    }
}
