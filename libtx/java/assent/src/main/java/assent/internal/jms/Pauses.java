package assent.internal.jms;

import assent.AssentException;
import assent.internal.core.Manager;
import assent.internal.drivers.Owner;
import assent.internal.xa.Daemons;
import assent.internal.xa.XaLink;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.Queue;
import java.lang.System.Logger.Level;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;

/**
 * Pauses a broker's listeners while Assent would roll their transactions back, because each rollback uses one of a
 * message's few deliveries. A listener is all consumers with the same destination, subscription and selector.
 */
final class Pauses {
    private static final long RECHECK_MS = 1000;
    private static final ThreadLocal<Delivery> LATEST = new ThreadLocal<>();

    private final String resource;
    private final Manager manager;
    private final Map<List<Object>, CountDownLatch> paused = new ConcurrentHashMap<>();
    private volatile boolean isClosed;

    /** A received message. {@code replyQueue} is null unless the message names one. */
    private record Delivery(Pauses pauses, List<Object> listener, Owner owner, String replyQueue) {}

    Pauses(String resource, Manager manager) {
        this.resource = resource;
        this.manager = manager;
    }

    /**
     * Receives in a branch. During a pause, the call times out as if there were no message.
     *
     * @param opening the call that has created the consumer
     */
    Object receive(XaLink link, Invocation opening, Invocation call) throws Exception {
        List<Object> listener = Arrays.asList(opening.arguments());
        if (!awaitEnd(listener, link.owner(), call)) {
            return null;
        }
        Object result = link.work(call);
        if (result instanceof Message message) {
            note(listener, link.owner(), message);
            // Hold a message that has arrived since the pause began, until the other consumers have seen the pause.
            awaitEnd(listener, link.owner(), call);
        }
        return result;
    }

    /** Waits no longer than the receive would, and returns whether the listener may work. */
    private boolean awaitEnd(List<Object> listener, Owner owner, Invocation receive) throws JMSException {
        CountDownLatch end = paused.get(listener);
        if (end == null || receive.name().equals("receiveNoWait")) {
            return end == null;
        }
        long timeoutMs = receive.arguments() == null ? 0 : (long) receive.arguments()[0];
        try {
            for (long leftMs = timeoutMs == 0 ? Long.MAX_VALUE : timeoutMs; leftMs > 0; leftMs -= RECHECK_MS) {
                if (end.await(Math.min(leftMs, RECHECK_MS), TimeUnit.MILLISECONDS)) {
                    return true;
                }
                owner.checkOpen();
            }
            return false;
        } catch (InterruptedException e) {
            throw Invocation.toJms(e);
        }
    }

    private void note(List<Object> listener, Owner owner, Message message) throws JMSException {
        String replyQueue = message.getJMSReplyTo() instanceof Queue queue ? queue.getQueueName() : null;
        Delivery previous = LATEST.get();
        Delivery delivery = new Delivery(this, listener, owner, replyQueue);
        if (previous == null || previous.owner.outcome().isDone()) {
            LATEST.set(delivery); // The first message has caused all of the thread's work until its outcome.
        }
        owner.outcome().thenAccept(error -> {
            if (error.filter(Pauses::mayLackLeader).isPresent()) {
                pause(listener, "a leader of the coordinators answers", () -> {
                    manager.ping();
                    return true;
                });
            }
        });
    }

    /** Errs on the safe side, because a leader that answers ends the pause at once. */
    private static boolean mayLackLeader(AssentException error) {
        return error.isRetryable() || error.mayBeCommitted();
    }

    /**
     * Pauses the listener that this thread works for, after a refused send to any broker. It spares a listener whose
     * message has asked for a reply to that queue, because its other messages may succeed.
     */
    static void noteRefusal(String queue, Callable<Boolean> isMended) {
        Delivery delivery = LATEST.get();
        if (delivery != null && !delivery.owner.outcome().isDone() && !queue.equals(delivery.replyQueue)) {
            delivery.pauses.pause(delivery.listener, "the queue \"" + queue + "\" no longer deletes itself", isMended);
        }
    }

    /** Checks on another thread, because a check may take longer than the listener's transaction is allowed to. */
    private void pause(List<Object> listener, String condition, Callable<Boolean> check) {
        CountDownLatch end = new CountDownLatch(1);
        if (paused.putIfAbsent(listener, end) != null) {
            return;
        }
        Daemons.create("assent-pause-" + resource, () -> {
            try {
                awaitCondition(resource + ": the listener of " + listener.getFirst(), condition, check);
            } finally {
                paused.remove(listener);
                end.countDown();
            }
        }).start();
    }

    private void awaitCondition(String subject, String condition, Callable<Boolean> check) {
        if (passes(check)) {
            return;
        }
        System.getLogger("assent").log(Level.WARNING, subject + " pauses until " + condition);
        while (!isClosed) {
            LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(RECHECK_MS));
            if (passes(check)) {
                System.getLogger("assent").log(Level.INFO, subject + " resumes");
                return;
            }
        }
    }

    private boolean passes(Callable<Boolean> check) {
        try {
            return !isClosed && check.call();
        } catch (Exception e) {
            System.getLogger("assent").log(Level.DEBUG, resource + ": a paused listener's check has failed", e);
            return false;
        }
    }

    void close() {
        isClosed = true;
    }
}
