package assent.internal.drivers;

import assent.AssentException;
import assent.AssentException.Code;
import assent.internal.backend.Blame;
import assent.internal.backend.Errors;
import assent.internal.rules.sql.Effect;
import assent.internal.rules.sql.Effect.Verb;
import assent.internal.rules.sql.Reads;
import assent.internal.rules.sql.Script;
import assent.internal.rules.sql.Syntax;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * Follows a transaction's savepoints, to know which errors a ROLLBACK TO has undone, and which remote calls it has left
 * behind. Any thread may use it.
 */
public final class History {
    private final Map<String, Resource> resources = new LinkedHashMap<>();
    private final List<RemoteCall> calls = new ArrayList<>();
    private int lastCall;

    /** Has {@link #lastCall} and the resource's failure from when it was set. */
    private record Savepoint(String name, int lastCall, AssentException failure) {}

    private static final class RemoteCall {
        final int number;
        final String target;
        final boolean isService;
        String undoneOn; // the connection that has returned to a savepoint from before the call, or null

        RemoteCall(int number, String target, boolean isService) {
            this.number = number;
            this.target = target;
            this.isService = isService;
        }
    }

    private static final class Resource {
        final List<Savepoint> savepoints = new ArrayList<>(); // the oldest first
        AssentException failure; // the first error that no savepoint has undone, or null

        /** Returns the position of the newest savepoint with this name, or -1. */
        int find(String name) {
            int position = savepoints.size() - 1;
            while (position >= 0 && !savepoints.get(position).name().equals(name)) {
                position--;
            }
            return position;
        }

        /** Updates the savepoints, and returns the one that had the effect's name before, or null. */
        Savepoint apply(Effect effect, int lastCall) {
            int position = find(effect.name());
            Savepoint found = position < 0 ? null : savepoints.get(position);
            if (effect.verb() == Verb.SAVEPOINT) {
                savepoints.add(new Savepoint(effect.name(), lastCall, failure));
            } else if (found != null) {
                savepoints.subList(effect.verb() == Verb.RELEASE ? position : position + 1, savepoints.size()).clear();
            }
            return found;
        }
    }

    /** Notes a remote statement that has succeeded. A remote branch can have savepoints of its own. */
    public synchronized void noteRemote(String resource, String statement) {
        if (Reads.isRead(statement)) {
            return;
        }
        // The resource's kind is unknown, and MySQL's rules also read PostgreSQL's savepoints.
        Script script = Script.scan(statement, Syntax.MYSQL);
        if (script.effects().isEmpty() || script.onlyVerb().isEmpty() || script.endsTransaction()) {
            calls.add(new RemoteCall(++lastCall, resource, false));
            return;
        }
        Effect effect = script.effects().get(0);
        Savepoint target = of(resource).apply(effect, lastCall);
        if (effect.verb() == Verb.ROLLBACK_TO && target != null) {
            calls.removeIf(call -> !call.isService && call.target.equals(resource) && call.number > target.lastCall());
        }
    }

    /** Notes that a C service may work as this resource. */
    public synchronized void noteExport(String resource) {
        calls.add(new RemoteCall(++lastCall, resource, false));
    }

    /** Notes a call to a service that joins. */
    public synchronized void noteServiceCall(String service) {
        calls.add(new RemoteCall(++lastCall, service, true));
    }

    /** Returns an error if a commit would lack a failed statement, or keep a call that the program meant to undo. */
    public synchronized Optional<AssentException> findVeto() {
        for (Resource resource : resources.values()) {
            AssentException failure = resource.failure;
            if (failure != null) {
                return Optional.of(new AssentException(Code.ROLLED_BACK, "rolled back, because the program ignored an "
                        + "error; to go on after one, roll back to a savepoint. " + failure.getMessage(),
                        Blame.of(failure), "", failure.getCause()));
            }
        }
        return calls.stream().filter(call -> call.undoneOn != null).findFirst().map(History::explainUndone);
    }

    /** Returns the value that {@link #noteEffects} needs from before a statement. */
    synchronized int lastCall() {
        return lastCall;
    }

    /**
     * Notes a call on a connection. If it has failed, each of its statements may or may not have run, so this assumes
     * whichever is more likely to forbid the commit.
     */
    synchronized void noteEffects(String name, List<Effect> effects, int lastCallBefore, boolean hasFailed) {
        Resource resource = of(name);
        for (Effect effect : effects) {
            int older = hasFailed ? resource.find(effect.name()) : -1;
            int since = older < 0 ? lastCallBefore : resource.savepoints.get(older).lastCall();
            Savepoint target = resource.apply(effect, since);
            if (effect.verb() != Verb.ROLLBACK_TO) {
                continue;
            }
            // An unknown savepoint may precede every call, and follow every error.
            for (RemoteCall call : calls) {
                if (target == null || call.number > target.lastCall()) {
                    call.undoneOn = name;
                }
            }
            if (target != null && !hasFailed) {
                resource.failure = target.failure();
            }
        }
    }

    /** Notes an error that forbids the commit until a savepoint undoes it. Returns the first such error. */
    synchronized AssentException noteFailure(String name, AssentException error) {
        Resource resource = of(name);
        if (resource.failure == null) {
            resource.failure = error;
        }
        return resource.failure;
    }

    private Resource of(String name) {
        return resources.computeIfAbsent(name, unused -> new Resource());
    }

    private static AssentException explainUndone(RemoteCall call) {
        String start = "rolled back, because the rollback to a savepoint on " + call.undoneOn + " cannot undo ";
        return call.isService
                ? Errors.of(Code.ROLLED_BACK, start + "the call to " + call.target
                        + "; call services before the savepoint or after its end")
                : Errors.on(call.target, Code.ROLLED_BACK, start + "a remote call on " + call.target
                        + "; call execute() and export() before the savepoint or after its end");
    }
}
