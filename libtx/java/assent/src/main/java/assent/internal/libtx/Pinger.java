package assent.internal.libtx;

import assent.AssentException;
import assent.AssentException.Code;
import assent.internal.backend.Blame;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * Checks that a leader answers, by looking up the outcome of an empty transaction. Only a leader with a majority
 * answers that. A made-up id would count as another group's message, and alarm the operator.
 */
final class Pinger {
    private final LibtxBackend backend;
    private final Duration timeout;
    private CompletableFuture<Void> lookup; // guarded by this
    private volatile String id;

    Pinger(LibtxBackend backend, Duration timeout) {
        this.backend = backend;
        this.timeout = timeout;
    }

    void ping() {
        try {
            startLookup().copy().orTimeout(timeout.toMillis(), TimeUnit.MILLISECONDS).join();
        } catch (CompletionException e) {
            if (e.getCause() instanceof TimeoutException) {
                throw makeUnreachable();
            }
            throw e.getCause() instanceof AssentException error ? error : e;
        }
    }

    private AssentException makeUnreachable() {
        return new AssentException(Code.UNREACHABLE, "no leader has answered within " + timeout.toMillis()
                + " ms; check that most coordinators run, and that the option coordinators names them",
                new Blame("", "", 0, true), "", null);
    }

    /** Starts a look-up, or shares the running one, which can last the commit timeout and so outlast a ping. */
    private synchronized CompletableFuture<Void> startLookup() {
        if (lookup == null || lookup.isDone()) {
            lookup = CompletableFuture.runAsync(this::lookUp, backend.threads());
        }
        return lookup;
    }

    private void lookUp() {
        if (id == null) {
            String unused = backend.takeUnusedId();
            if (unused.isEmpty()) { // The client has no session, although it has tried for a connect timeout.
                throw makeUnreachable();
            }
            id = unused;
        }
        try {
            backend.outcome(id);
        } catch (AssentException e) {
            if (e.code() != Code.NOT_FOUND) {
                throw e;
            }
            id = null; // Take a new id next time. A leader has answered, but the group was replaced or restored.
        }
    }
}
