package assent.internal.rules;

import assent.AssentException;
import assent.AssentException.Code;
import assent.internal.backend.Blame;
import assent.internal.backend.Errors;
import assent.internal.rules.SavepointStack.Savepoint;
import assent.internal.rules.sql.Effect;
import assent.internal.rules.sql.Effect.Verb;
import assent.internal.rules.sql.Script;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.Deque;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * Follows a transaction's savepoints, to know which errors a ROLLBACK TO has undone. It also finds stranded work: a
 * remote write, an export or a call that came after the savepoint, and that the ROLLBACK TO cannot undo. Any thread
 * may use this class.
 */
final class Savepoints {
    private final Map<String, Direct> connections = new LinkedHashMap<>();
    private final Map<String, Remote> remotes = new HashMap<>();
    private final Deque<Work> unstranded = new ArrayDeque<>(); // the oldest first
    private final List<Work> stranded = new ArrayList<>();
    private int mark; // the number of the latest outside work

    private static final class Work {
        final int number;
        final String target;
        final boolean isService;
        String strandedBy; // the connection that has returned to a savepoint from before it
        boolean isUndone; // by a savepoint of its own resource

        Work(int number, String target, boolean isService) {
            this.number = number;
            this.target = target;
            this.isService = isService;
        }
    }

    private static final class Direct {
        final SavepointStack stack = new SavepointStack();
        AssentException failure; // the first error that no savepoint has undone, or null
    }

    private static final class Remote {
        final SavepointStack stack = new SavepointStack();
        final Deque<Work> writes = new ArrayDeque<>(); // the oldest first
    }

    // Outside work

    /** Notes a remote statement that has succeeded. A remote branch can have savepoints of its own. */
    synchronized void noteRemote(String resource, Script script, boolean hasWritten) {
        Remote remote = remotes.computeIfAbsent(resource, unused -> new Remote());
        if (script.isSavepointStatement()) {
            followRemote(remote, script.effects().get(0));
            return;
        }
        if (hasWritten) {
            remote.writes.addLast(addWork(resource, false));
        }
        // Assume that the text has moved these savepoints to its end, so that a return to them undoes the least.
        for (Effect effect : script.effects()) {
            if (effect.verb() == Verb.SAVEPOINT || effect.verb() == Verb.MAY_SET) {
                remote.stack.push(effect.name(), mark, null);
            }
        }
    }

    private void followRemote(Remote remote, Effect effect) {
        Savepoint target = remote.stack.find(effect.name());
        if (effect.verb() == Verb.SAVEPOINT) {
            remote.stack.push(effect.name(), mark, null);
        } else if (target != null && effect.verb() == Verb.RELEASE) {
            release(remote.stack, target);
        } else if (target != null) {
            remote.stack.removeAfter(target);
            while (!remote.writes.isEmpty() && remote.writes.getLast().number > target.mark) {
                remote.writes.removeLast().isUndone = true;
            }
        }
    }

    synchronized void noteExport(String resource) {
        addWork(resource, false);
    }

    synchronized void noteCall(String service) {
        addWork(service, true);
    }

    private Work addWork(String target, boolean isService) {
        unstranded.addLast(new Work(++mark, target, isService));
        return unstranded.getLast();
    }

    // Connections

    /** Returns the value that {@link #noteEffect} needs from before a statement. */
    synchronized int mark() {
        return mark;
    }

    /**
     * Notes an effect on a connection. If its call has failed, the statement may or may not have run, so this assumes
     * whichever is more likely to forbid the commit.
     *
     * @param replaces a new savepoint deletes an older one with its name, as in MariaDB and MySQL
     */
    synchronized void noteEffect(String resource, Effect effect, int markBefore, boolean replaces, boolean hasFailed) {
        Direct connection = of(resource);
        SavepointStack stack = connection.stack;
        Savepoint target = stack.find(effect.name());
        switch (effect.verb()) {
            case SAVEPOINT -> {
                if (target != null && replaces && !hasFailed) {
                    stack.remove(target);
                }
                stack.push(effect.name(), target != null && hasFailed ? target.mark : markBefore, connection.failure);
            }
            case RELEASE -> {
                if (target != null) {
                    release(stack, target);
                }
            }
            case ROLLBACK_TO -> {
                strand(resource, target);
                if (target != null) {
                    stack.removeAfter(target);
                    connection.failure = hasFailed ? connection.failure : target.failure;
                }
            }
            case MUST_RETURN -> connection.failure = target == null || hasFailed ? connection.failure : target.failure;
            default -> stack.pushUnknown(markBefore);
        }
    }

    /** Notes a return to a savepoint that no text has shown. It undoes no error. */
    synchronized void noteHiddenReturn(String resource) {
        strand(resource, of(resource).stack.oldest());
    }

    /** Notes an error that forbids the commit until a savepoint undoes it. Returns the first such error. */
    synchronized AssentException noteFailure(String resource, AssentException error) {
        Direct connection = of(resource);
        if (connection.failure == null) {
            connection.failure = error;
        }
        return connection.failure;
    }

    /** Marks the outside work after a savepoint as stranded. Null stands for an unknown one, and strands all work. */
    private void strand(String resource, Savepoint target) {
        while (!unstranded.isEmpty() && (target == null || unstranded.getLast().number > target.mark)) {
            Work work = unstranded.removeLast();
            work.strandedBy = resource;
            stranded.add(work);
        }
    }

    private static void release(SavepointStack stack, Savepoint savepoint) {
        stack.removeAfter(savepoint);
        stack.remove(savepoint);
    }

    private Direct of(String resource) {
        return connections.computeIfAbsent(resource, unused -> new Direct());
    }

    // Questions

    /** Returns whether any connection may have a savepoint. */
    synchronized boolean hasSavepoint() {
        return connections.values().stream().anyMatch(connection -> connection.stack.oldest() != null);
    }

    /** Returns whether a return to one of this connection's savepoints could strand work. */
    synchronized boolean mayStrand(String resource) {
        while (!unstranded.isEmpty() && unstranded.getLast().isUndone) {
            unstranded.removeLast();
        }
        Savepoint oldest = of(resource).stack.oldest();
        return oldest != null && !unstranded.isEmpty() && unstranded.getLast().number > oldest.mark;
    }

    /** Returns an error if a commit would lack a failed statement, or keep work that the program meant to undo. */
    synchronized Optional<AssentException> findVeto() {
        for (Direct connection : connections.values()) {
            AssentException failure = connection.failure;
            if (failure != null) {
                return Optional.of(new AssentException(Code.ROLLED_BACK, "rolled back, because the program ignored an "
                        + "error; to go on after one, roll back to a savepoint. " + failure.getMessage(),
                        Blame.of(failure), "", failure.getCause()));
            }
        }
        return stranded.stream().filter(work -> !work.isUndone).min(Comparator.comparingInt(work -> work.number))
                .map(Savepoints::explainStranded);
    }

    private static AssentException explainStranded(Work work) {
        String start = "rolled back, because the rollback to a savepoint on " + work.strandedBy + " cannot undo ";
        return work.isService
                ? Errors.of(Code.ROLLED_BACK, start + "the call to " + work.target
                        + "; call services before the savepoint or after its end")
                : Errors.on(work.target, Code.ROLLED_BACK, start + "a remote call on " + work.target
                        + "; call execute() and export() before the savepoint or after its end");
    }
}
