package assent.internal.jms;

import assent.internal.backend.XaServer;
import assent.internal.xa.BranchId;
import assent.internal.xa.Daemons;
import assent.internal.xa.Identity;
import assent.internal.xa.XaErrors;
import jakarta.jms.JMSException;
import jakarta.jms.XAConnection;
import jakarta.jms.XAConnectionFactory;
import java.util.Queue;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.stream.Stream;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;

/**
 * Recovery's own connection to a broker. A client may block for ever, so a worker makes the calls. No call starts
 * while an earlier one hangs, so there is never more than one worker and one connection.
 */
final class RecoveryConnection implements XaServer {
    private static final long ANSWER_MS = 2000;
    private static final long INTERRUPT_NS = TimeUnit.SECONDS.toNanos(20); // long enough for a slow connect
    private static final int ORPHAN_LIMIT = 1024; // the broker's timeout ends any others
    private static final Answer SILENT = new Answer(XAException.XAER_RMFAIL, "the broker does not answer");
    private static final Answer NOT_YET = new Answer(LATE, "");

    private final XAConnectionFactory factory;
    private final ExecutorService worker;
    private final Queue<BranchId> orphans = new LinkedBlockingQueue<>(ORPHAN_LIMIT);
    private volatile Thread workerThread;
    private volatile boolean isClosed;
    private Future<Answer> latest = CompletableFuture.completedFuture(SILENT);
    private long interruptDueNs;

    // Only the worker uses these. They are null unless it is connected.
    private XAConnection connection;
    private XAResource xa;

    RecoveryConnection(String resource, XAConnectionFactory factory) {
        ClassLoader loader = Thread.currentThread().getContextClassLoader(); // Clients load their transports from it.
        this.factory = factory;
        this.worker = Executors.newSingleThreadExecutor(task -> {
            workerThread = Daemons.create("assent-broker-" + resource, task);
            workerThread.setContextClassLoader(loader);
            return workerThread;
        });
    }

    /** Returns the branches to roll back after the next scan. They have lost their sessions, and never voted yes. */
    Queue<BranchId> orphans() {
        return orphans;
    }

    @Override
    public Answer list() {
        return ask(() -> {
            String[] gids = listGids();
            rollBackOrphans();
            return new Answer(XAResource.XA_OK, Identity.of(xa), gids);
        });
    }

    @Override
    public Answer call(int call, String gid) {
        return ask(() -> finish(call, gid));
    }

    @Override
    public Answer resume() {
        interruptIfDue();
        return awaitLatest(0);
    }

    @Override
    public void close() {
        isClosed = true;
        if (!latest.isDone()) {
            workerThread.interrupt();
        }
        worker.execute(this::disconnect);
        worker.shutdown();
    }

    private Answer ask(Callable<Answer> call) {
        if (!latest.isDone()) {
            interruptIfDue();
            return SILENT; // ◆ Not LATE, or resume() would pass the earlier call's answer off as this one's.
        }
        interruptDueNs = System.nanoTime() + INTERRUPT_NS;
        latest = worker.submit(() -> callConnected(call));
        return awaitLatest(ANSWER_MS);
    }

    private void interruptIfDue() {
        if (!latest.isDone() && System.nanoTime() - interruptDueNs >= 0) {
            interruptDueNs = System.nanoTime() + INTERRUPT_NS;
            workerThread.interrupt();
        }
    }

    private Answer awaitLatest(long waitMs) {
        try {
            return latest.get(waitMs, TimeUnit.MILLISECONDS);
        } catch (TimeoutException | InterruptedException e) {
            return NOT_YET;
        } catch (ExecutionException e) {
            return new Answer(XAException.XAER_RMFAIL, XaErrors.explain(e.getCause()));
        }
    }

    // The worker

    private Answer callConnected(Callable<Answer> call) throws Exception {
        try {
            if (connection == null) {
                connection = factory.createXAConnection();
                xa = connection.createXASession().getXAResource();
            }
            return isClosed ? SILENT : call.call();
        } catch (Exception | Error e) {
            disconnect();
            throw e;
        }
    }

    /** Tries each only once, so that none can keep recovery from its scans. */
    private void rollBackOrphans() {
        for (BranchId id = orphans.poll(); id != null; id = orphans.poll()) {
            try {
                xa.rollback(id);
            } catch (XAException e) {
                System.getLogger("assent").log(System.Logger.Level.DEBUG, "cannot roll back " + id, e);
            }
        }
    }

    /** Lists in one call, because some clients return the same Xids for ever if asked to continue. */
    private String[] listGids() throws XAException {
        return Stream.ofNullable(xa.recover(XAResource.TMSTARTRSCAN | XAResource.TMENDRSCAN))
                .flatMap(Stream::of)
                .flatMap(xid -> BranchId.findGid(xid).stream())
                .toArray(String[]::new);
    }

    private Answer finish(int call, String gid) throws XAException {
        try {
            switch (call) {
                case COMMIT -> xa.commit(BranchId.of(gid), false);
                case ROLLBACK -> xa.rollback(BranchId.of(gid));
                case FORGET -> xa.forget(BranchId.of(gid));
                default -> throw new AssertionError("libtx has made the unknown call " + call);
            }
            return new Answer(XAResource.XA_OK, "");
        } catch (XAException e) {
            int code = XaErrors.codeOf(e);
            if (code == XAException.XAER_RMFAIL) {
                throw e;
            }
            return new Answer(code, XaErrors.explain(e));
        }
    }

    private void disconnect() {
        Thread.interrupted(); // Clear an interrupt, which would keep the client from stopping its own threads.
        try {
            if (connection != null) {
                connection.close();
            }
        } catch (JMSException | RuntimeException e) {
            System.getLogger("assent").log(System.Logger.Level.DEBUG, "cannot close a broker's connection", e);
        } finally {
            connection = null;
            xa = null;
        }
    }
}
