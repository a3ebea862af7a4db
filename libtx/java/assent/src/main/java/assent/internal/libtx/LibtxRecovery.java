package assent.internal.libtx;

import assent.AssentException;
import assent.internal.backend.Errors;
import assent.internal.backend.Recovery;
import assent.internal.backend.XaServer;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/** The thread that finishes the branches which any program has left in one broker. */
final class LibtxRecovery implements Recovery {
    private static final long CLOSE_MS = 3000;

    private final String resource;
    private final Duration admissionWait;
    private final CompletableFuture<Void> firstAnswer = new CompletableFuture<>();
    private final CompletableFuture<Void> end = new CompletableFuture<>();
    private volatile Failure refusal;
    private volatile boolean isClosed;

    LibtxRecovery(String resource, Duration admissionWait) {
        this.resource = resource;
        this.admissionWait = admissionWait;
    }

    /** Takes over the handle, the server and one use of the backend. */
    void start(LibtxBackend backend, long handle, XaServer server) {
        Threads.newDaemon("assent-recovery-" + resource, () -> {
            try {
                while (!isClosed) {
                    turn(handle, server);
                }
            } finally {
                isClosed = true;
                Libtx.recoveryClose(handle);
                server.close();
                backend.release();
                end.complete(null);
            }
        }).start();
    }

    private void turn(long handle, XaServer server) {
        try {
            if (!Libtx.recoveryTurn(handle, server)) {
                return;
            }
            refusal = null;
        } catch (Failure e) {
            if (refusal == null || !refusal.getMessage().equals(e.getMessage())) {
                System.getLogger("assent").log(System.Logger.Level.ERROR, resource + ": " + e.getMessage());
            }
            refusal = e;
        }
        firstAnswer.complete(null);
    }

    @Override
    public Optional<AssentException> findRefusal() {
        return Optional.ofNullable(refusal).map(e -> Errors.on(resource, e.code(), resource + ": " + e.getMessage()));
    }

    @Override
    public boolean awaitAdmission() {
        return await(firstAnswer, admissionWait.toMillis()) && refusal == null && !isClosed;
    }

    boolean isClosed() {
        return isClosed;
    }

    /** Begins the close, without waiting. */
    void stop() {
        isClosed = true;
    }

    @Override
    public void close() {
        stop();
        await(end, CLOSE_MS);
    }

    /** Returns whether the event has happened. An interrupt does not end the wait, and stays set. */
    private static boolean await(CompletableFuture<Void> event, long waitMs) {
        return event.thenApply(none -> true).completeOnTimeout(false, waitMs, TimeUnit.MILLISECONDS).join();
    }
}
