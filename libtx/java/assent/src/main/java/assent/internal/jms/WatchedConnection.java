package assent.internal.jms;

import assent.internal.rules.Causes;
import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.Session;

/**
 * Shows a pool that its connection has failed. The pool learns that from its ExceptionListener, which hears nothing of
 * a failure before it was set. Before each use the pool also calls getExceptionListener(), but it drops the connection
 * only after an IllegalStateException.
 */
final class WatchedConnection {
    private static final String SESSION_LIMIT = "org.apache.activemq.artemis.api.core.ActiveMQSessionCreationException";

    private volatile boolean hasOpenedSession;
    private volatile Exception refusal; // why no session could be opened, or null

    private WatchedConnection() {}

    /** Returns a factory whose connections are watched. */
    static Object wrapFactory(Object factory) {
        return Invocation.intercept(factory, call -> {
            Object result = call.call();
            return result instanceof Connection ? Invocation.intercept(result, new WatchedConnection()::call) : result;
        });
    }

    private Object call(Invocation call) throws Exception {
        if (Session.class.isAssignableFrom(call.method().getReturnType())) {
            return openSession(call);
        }
        return call.name().equals("getExceptionListener") ? check(call) : call.call();
    }

    private Object openSession(Invocation call) throws Exception {
        try {
            Object session = call.call();
            hasOpenedSession = true;
            return session;
        } catch (JMSException | RuntimeException e) {
            if (mayHaveFailed(e)) {
                refusal = e;
            }
            throw e;
        }
    }

    /** Assent's own refusal says nothing about the connection, and Artemis's limit on sessions shows that it works. */
    private static boolean mayHaveFailed(Exception e) {
        return Invocation.findReason(e).isEmpty()
                && Causes.of(e).stream().noneMatch(cause -> cause.getClass().getName().equals(SESSION_LIMIT));
    }

    /**
     * Spares a connection that has had a session, because the broker may only be limiting their number. The pool's
     * listener was set by then, and hears of a real failure.
     */
    private Object check(Invocation call) throws Exception {
        if (refusal != null && !hasOpenedSession) {
            throw explainFailure(refusal);
        }
        try {
            return call.call();
        } catch (JMSException | RuntimeException e) {
            throw explainFailure(e);
        }
    }

    private static JMSException explainFailure(Exception cause) {
        JMSException failure = new jakarta.jms.IllegalStateException(cause.getMessage());
        failure.initCause(cause);
        return failure;
    }
}
