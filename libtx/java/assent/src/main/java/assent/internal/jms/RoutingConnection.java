package assent.internal.jms;

import assent.AssentException;
import assent.internal.drivers.Owner;
import assent.internal.drivers.Owners;
import jakarta.jms.Connection;
import jakarta.jms.ExceptionListener;
import jakarta.jms.JMSException;
import jakarta.jms.Session;
import jakarta.jms.TransactionInProgressException;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Function;

/**
 * The program's connection. A session comes from the XA pool in a transaction, and from the ordinary pool otherwise.
 * Outside of a branch, an XA session would ignore its mode, and Artemis's would not wait for a send to be stored.
 */
final class RoutingConnection {
    private final Owners owners;
    private final Callable<Connection> localPool;
    private final Function<Owner, Optional<Session>> lender;
    private final ReentrantLock lock = new ReentrantLock();
    private Connection local; // null until the first session outside of a transaction
    private boolean isStarted;

    private RoutingConnection(
            Owners owners, Callable<Connection> localPool, Function<Owner, Optional<Session>> lender) {
        this.owners = owners;
        this.localPool = localPool;
        this.lender = lender;
    }

    /** {@code lender} finds a session that is in the transaction already, and that the program may share. */
    static Connection wrap(Connection enlisting, Owners owners, Callable<Connection> localPool,
            Function<Owner, Optional<Session>> lender) {
        return (Connection) Invocation.intercept(enlisting, new RoutingConnection(owners, localPool, lender)::call);
    }

    private Object call(Invocation call) throws Exception {
        if (Session.class.isAssignableFrom(call.method().getReturnType())) {
            Optional<? extends Owner> owner = owners.findOwner();
            return owner.isPresent() ? enlist(call, owner.get()) : call.callOn(openLocal((Connection) call.target()));
        }
        return switch (call.name()) {
            case "start", "stop", "close", "setExceptionListener" -> callBoth(call);
            default -> call.call();
        };
    }

    private Object callBoth(Invocation call) throws Exception {
        Connection opened;
        lock.lock();
        try {
            isStarted |= call.name().equals("start"); // A pooled connection never stops, because others share it.
            opened = local;
        } finally {
            lock.unlock();
        }
        try {
            return call.call();
        } finally {
            if (opened != null) {
                call.callOn(opened);
            }
        }
    }

    private Connection openLocal(Connection enlisting) throws Exception {
        lock.lock();
        try {
            if (local == null) {
                ExceptionListener listener = enlisting.getExceptionListener(); // It also throws after the close.
                local = localPool.call();
                if (listener != null) {
                    local.setExceptionListener(listener);
                }
                if (isStarted) {
                    local.start();
                }
            }
            return local;
        } finally {
            lock.unlock();
        }
    }

    private Object enlist(Invocation call, Owner owner) throws Exception {
        try {
            owner.checkOpen();
            Optional<Session> lent = call.name().equals("createSession") ? lender.apply(owner) : Optional.empty();
            Object session = lent.isPresent() ? lent.get() : call.call();
            return Invocation.intercept(session, inner -> callEnlisted(inner, owner));
        } catch (JMSException | AssentException e) {
            throw Invocation.findReason(e).<Exception>map(Invocation::toJms).orElse(e);
        }
    }

    /**
     * Answers commit() as an XA session does, even after the pool has taken the session back. Spring calls it on a
     * transacted session after the real commit, and would pass any other exception on to the program.
     */
    private static Object callEnlisted(Invocation call, Owner owner) throws Exception {
        if (call.name().equals("rollback")) {
            owner.gate().markRollbackOnly();
        } else if (!call.name().equals("commit")) {
            return call.call();
        }
        throw new TransactionInProgressException("leave the commit and the rollback to the transaction manager");
    }
}
