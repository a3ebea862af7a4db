package assent.internal.xa;

import assent.AssentException.Code;
import assent.internal.backend.Errors;
import assent.internal.backend.Recovery;
import assent.internal.drivers.Owner;
import assent.internal.rules.Obstacle;
import java.time.Duration;
import java.util.Optional;
import java.util.Queue;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;

/** A session of a registered broker. It is in at most one branch at a time. */
public final class XaSession {
    final String resource;
    final Recovery recovery;
    final Queue<BranchId> orphans; // unprepared branches that recovery's connection must roll back
    final XAResource xa;
    final AutoCloseable session;
    final AutoCloseable connection;

    private volatile XaLink link; // null between branches; an aborted one stays for good
    private int timeoutSeconds; // as the broker knows it, or 0

    /** A registered broker's XAResource implements this, so that enlisting can find its session. */
    public interface Holder {
        XaSession xaSession();
    }

    public XaSession(String resource, Recovery recovery, Queue<BranchId> orphans, XAResource xa,
            AutoCloseable session, AutoCloseable connection) {
        this.resource = resource;
        this.recovery = recovery;
        this.orphans = orphans;
        this.xa = xa;
        this.session = session;
        this.connection = connection;
    }

    /** Returns the session behind an XAResource, or throws if Assent does not know its broker. */
    public static XaSession of(XAResource resource) {
        if (resource instanceof Holder holder) {
            return holder.xaSession();
        }
        throw Obstacle.refuseSetup("Assent cannot enlist the XAResource " + resource.getClass().getName()
                + ", because nobody could recover it after a crash. For JMS, use an AssentConnectionFactory in place "
                + "of your pool. For PostgreSQL, MySQL and MariaDB, use Assent.dataSource(). For another resource, "
                + "write an outbox row in the transaction");
    }

    /** Reserves the session for a new branch, or throws why it cannot have one. */
    public synchronized XaLink reserve(Owner owner, Duration timeout) {
        recovery.findRefusal().ifPresent(refusal -> {
            new Obstacle("this is mended: " + refusal.getMessage(), () -> recovery.findRefusal().isEmpty(), null)
                    .report();
            throw refusal;
        });
        if (link != null) {
            throw Errors.on(resource, Code.INVALID, resource + ": this session is already enlisted; open a new one");
        }
        link = new XaLink(this, owner, timeout);
        return link;
    }

    public Optional<XaLink> findLink() {
        return Optional.ofNullable(link);
    }

    void free() {
        link = null;
    }

    /**
     * Lets the broker end the unprepared branch of a dead program, a little after the transaction's own timeout. It
     * skips an unchanged value, which would cost a round trip.
     */
    void setTimeout(Duration timeout) throws XAException {
        int seconds = (int) Math.min(timeout.toSeconds() + 2, Integer.MAX_VALUE / 1000);
        if (seconds != timeoutSeconds) {
            xa.setTransactionTimeout(seconds);
            timeoutSeconds = seconds;
        }
    }
}
