package assent.internal.jms;

import assent.internal.core.Manager;
import assent.internal.drivers.Owner;
import assent.internal.rules.Obstacle;
import assent.internal.xa.Daemons;
import assent.internal.xa.XaLink;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/**
 * Pauses a broker's listeners while Assent would roll their transactions back, because each rollback uses one of a
 * message's few deliveries. A listener is all consumers with the same destination, subscription and selector.
 */
final class Pauses {
    private static final long RECHECK_MS = Delivery.RECHECK.toMillis();
    private static final ThreadLocal<Owner> LATEST = new ThreadLocal<>(); // the transaction of the watched message

    private final String resource;
    private final Manager manager;
    private final Map<List<Object>, CountDownLatch> paused = new ConcurrentHashMap<>();
    private volatile boolean isClosed;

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
            note(listener, link.owner(), Delivery.of(message));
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

    private void note(List<Object> listener, Owner owner, Delivery delivery) {
        Consumer<Obstacle> watcher = obstacle -> {
            if (!owner.outcome().isDone() && !delivery.hasCaused(obstacle)) {
                pause(listener, owner, delivery, obstacle);
            }
        };
        Owner previous = LATEST.get();
        if (previous == null || previous.outcome().isDone()) {
            LATEST.set(owner);
            Obstacle.watch(watcher); // The first message has caused all of the thread's work until its outcome.
        }
        owner.outcome().thenAccept(error -> {
            if (error.filter(Delivery::mayLackLeader).isPresent()) {
                pause(listener, owner, delivery, Obstacle.ofLeader(manager::ping));
            }
        });
    }

    /**
     * Begins before the rollback, which would pass the message to another consumer. Checks on another thread, because a
     * check may take longer than the listener's transaction is allowed to.
     */
    private void pause(List<Object> listener, Owner owner, Delivery delivery, Obstacle obstacle) {
        CountDownLatch end = new CountDownLatch(1);
        if (paused.putIfAbsent(listener, end) != null) {
            return;
        }
        Daemons.create("assent-pause-" + resource, () -> {
            try {
                if (owner.outcome().join().isPresent()) { // A listener may survive the refusal of an inner transaction.
                    delivery.pause(resource + ": the listener of " + listener.getFirst(), obstacle, () -> !isClosed);
                }
            } finally {
                paused.remove(listener);
                end.countDown();
            }
        }).start();
    }

    void close() {
        isClosed = true;
    }
}
