package assent.internal.rules;

import assent.AssentException;
import java.util.HashMap;
import java.util.Map;

/** One resource's savepoints, as its server has them. Each operation takes constant amortized time. */
final class SavepointStack {
    private final Map<String, Savepoint> byName = new HashMap<>(); // the newest of each name
    private Savepoint oldest;
    private Savepoint newest;

    /** Has the transaction's state from when it was set. */
    static final class Savepoint {
        final int mark; // the number of the latest outside work
        final AssentException failure; // the resource's error, or null
        private final String name; // null for those that SQL may have hidden
        private Savepoint namesake; // the older one that it shadows
        private Savepoint older;
        private Savepoint newer;

        private Savepoint(String name, int mark, AssentException failure) {
            this.name = name;
            this.mark = mark;
            this.failure = failure;
        }
    }

    /** Returns the newest savepoint with this name, or null. */
    Savepoint find(String name) {
        return byName.get(name);
    }

    /** Returns null if there is none. */
    Savepoint oldest() {
        return oldest;
    }

    /** Sets a savepoint. An older one with this name returns after its release, as in PostgreSQL. */
    void push(String name, int mark, AssentException failure) {
        Savepoint savepoint = new Savepoint(name, mark, failure);
        savepoint.namesake = byName.put(name, savepoint);
        savepoint.older = newest;
        if (newest == null) {
            oldest = savepoint;
        } else {
            newest.newer = savepoint;
        }
        newest = savepoint;
    }

    /** Notes that there may be savepoints with unknown names from here on. */
    void pushUnknown(int mark) {
        if (newest == null || newest.name != null) {
            push(null, mark, null);
        }
    }

    /** Removes the savepoints that were set after this one. */
    void removeAfter(Savepoint savepoint) {
        while (newest != savepoint) {
            remove(newest);
        }
    }

    /** Removes only this savepoint, which must be the newest of its name. */
    void remove(Savepoint savepoint) {
        byName.compute(savepoint.name, (name, removed) -> savepoint.namesake);
        if (savepoint.older == null) {
            oldest = savepoint.newer;
        } else {
            savepoint.older.newer = savepoint.newer;
        }
        if (savepoint.newer == null) {
            newest = savepoint.older;
        } else {
            savepoint.newer.older = savepoint.older;
        }
    }
}
