package assent.internal.drivers;

import assent.internal.backend.Link;
import assent.internal.rules.Gate;
import assent.internal.rules.sql.Script;
import java.sql.SQLException;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/**
 * Finds out whether a procedure or block of MariaDB or MySQL has returned to a savepoint. It sets a savepoint of its
 * own before that text, and such a return deletes it. The check comes as late as possible, because the program may
 * still read the text's results. Its methods are called one at a time.
 */
final class Probe {
    private static final String NAME = "assent_probe";
    private static final int NO_SUCH_SAVEPOINT = 1305;

    private final Gate gate;
    private final String resource;
    private final PooledLink link;
    private boolean isSet;
    private boolean hasReleased;

    Probe(Gate gate, String resource, PooledLink link) {
        this.gate = gate;
        this.resource = resource;
        this.link = link;
    }

    /** Checks an earlier probe and sets a new one, as far as these texts need that. A failure forbids the commit. */
    void prepareFor(List<Script> scripts) throws SQLException {
        if (isSet && scripts.stream().anyMatch(script -> !script.effects().isEmpty())) {
            check();
        }
        if (scripts.stream().anyMatch(Script::hidesRollback) && gate.needsProbe(resource)) {
            Link.Reply reply = link.run("SAVEPOINT " + NAME, false);
            if (!(reply instanceof Link.Done)) {
                throw forbidCommit("set a savepoint", reply);
            }
            isSet = true;
        }
    }

    /** Checks an open probe before the commit. It gives the connection up if the server does not answer in time. */
    void finish(long limitNs) {
        if (!isSet) {
            return;
        }
        CompletableFuture<Void> answer = new CompletableFuture<>();
        answer.orTimeout(limitNs, TimeUnit.NANOSECONDS).exceptionally(timeout -> {
            link.abort();
            return null;
        });
        try {
            check();
        } catch (SQLException e) {
            link.abort();
        } finally {
            answer.complete(null);
        }
    }

    /** Forbids the commit if the program misses a savepoint, because the probe's release may have deleted it. */
    void noteFailure(SQLException error) {
        Link.Failed answer = hasReleased ? link.wire().findAnswer(error) : null;
        // Check the message too, because a missing function has the same number.
        if (lacksSavepoint(answer) && answer.message().contains("SAVEPOINT")) {
            forbidCommit("keep the savepoints that a procedure or block sets after remote work", answer);
        }
    }

    private void check() throws SQLException {
        isSet = false;
        Link.Reply reply = link.run("RELEASE SAVEPOINT " + NAME, false);
        if (reply instanceof Link.Done) {
            hasReleased = true;
        } else if (lacksSavepoint(reply)) {
            gate.noteHiddenReturn(resource);
        } else {
            throw forbidCommit("find out whether a statement has returned to a savepoint", reply);
        }
    }

    private static boolean lacksSavepoint(Link.Reply reply) {
        return reply instanceof Link.Failed failed && failed.number() == NO_SUCH_SAVEPOINT;
    }

    /** Forbids the commit because this step has failed, and returns the driver's exception. */
    private SQLException forbidCommit(String step, Link.Reply reply) {
        Throwable cause = reply instanceof Link.Failed failed ? failed.cause() : ((Link.Lost) reply).cause();
        SQLException error = cause instanceof SQLException own ? own : new SQLException(cause);
        gate.forbidCommit(Faults.explainOpen(resource, step, error));
        return error;
    }
}
