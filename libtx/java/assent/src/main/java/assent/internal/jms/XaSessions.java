package assent.internal.jms;

import assent.AssentException;
import assent.AssentException.Code;
import assent.internal.backend.Errors;
import assent.internal.backend.Recovery;
import assent.internal.xa.BranchId;
import assent.internal.xa.XaLink;
import assent.internal.xa.XaSession;
import jakarta.jms.Connection;
import jakarta.jms.ExceptionListener;
import jakarta.jms.JMSException;
import jakarta.jms.MessageProducer;
import jakarta.jms.XAConnectionFactory;
import jakarta.jms.XASession;
import java.util.Optional;
import java.util.Queue;
import javax.transaction.xa.XAResource;

/** Stands between the XA pool and the broker's client. It names each XAResource, and keeps work inside its branch. */
record XaSessions(String resource, Recovery recovery, Queue<BranchId> orphans, SendWarnings warnings) {
    Object wrap(XAConnectionFactory factory) {
        return Invocation.intercept(factory, this::callFactory, XAConnectionFactory.class);
    }

    private Object callFactory(Invocation call) throws Exception {
        return call.callAndIntercept(this::callConnection);
    }

    private Object callConnection(Invocation call) throws Exception {
        Object result = call.call();
        if (!(result instanceof XASession opened)) {
            return result;
        }
        Connection connection = (Connection) call.target();
        XaSession session =
                new XaSession(resource, recovery, orphans, opened.getXAResource(), opened, () -> cut(connection));
        Object named = Invocation.intercept(opened.getXAResource(),
                inner -> inner.method().getDeclaringClass() == XaSession.Holder.class ? session : inner.call(),
                XAResource.class, XaSession.Holder.class);
        return Invocation.intercept(opened,
                inner -> inner.name().equals("getXAResource") ? named : callSession(session, inner));
    }

    /** Closes a connection, and reports that like any other loss, so that the pool and the program replace it. */
    private void cut(Connection connection) throws JMSException {
        ExceptionListener listener = null;
        try (connection) {
            listener = connection.getExceptionListener();
        } finally {
            if (listener != null) {
                listener.onException(new JMSException(
                        resource + ": Assent has closed the connection, because it could not finish a branch on it"));
            }
        }
    }

    /** Handles the calls of a session, and of its producers and consumers. */
    private Object callSession(XaSession session, Invocation call) throws Exception {
        Optional<XaLink> link = session.findLink();
        boolean setsListener = call.name().equals("setMessageListener");
        try {
            if (call.movesMessage()) {
                Object result = link.orElseThrow(this::explainEnded).work(call);
                if (call.target() instanceof MessageProducer producer) {
                    warnings.check(producer, call.arguments());
                }
                return result;
            }
            if (setsListener && call.arguments()[0] != null) {
                throw Errors.on(resource, Code.REFUSED, resource + ": a MessageListener would run outside of this "
                        + "transaction; call receive(), as Spring's DefaultMessageListenerContainer does");
            }
            if (link.isEmpty() || !link.get().isAborted()) {
                return call.callAndIntercept(inner -> callSession(session, inner));
            }
            // Skip the clean-up, because another thread is closing the session.
            if (setsListener || call.name().equals("close")) {
                return null;
            }
            throw link.get().findHalt().orElseGet(this::explainEnded);
        } catch (AssentException e) {
            throw Invocation.toJms(e);
        }
    }

    private AssentException explainEnded() {
        return Errors.on(resource, Code.INVALID,
                resource + ": this session's transaction is over; open a new session or JMSContext in each one");
    }
}
