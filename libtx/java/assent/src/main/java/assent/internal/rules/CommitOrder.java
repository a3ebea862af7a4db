package assent.internal.rules;

import assent.internal.rules.sql.RowUse;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;

/**
 * Chooses the databases that commit last. A row lock may guard data in another database, so the lock's next owner must
 * not get it before that one has committed. A branch is a guard if it has taken an explicit lock, or has changed rows
 * before another branch has read. Any thread may use this class.
 */
public final class CommitOrder {
    private final Set<String> writers = new HashSet<>(); // those that may have written
    private final Set<String> changers = new LinkedHashSet<>(); // those that have changed rows
    private final Set<String> guards = new LinkedHashSet<>(); // the oldest first
    private boolean hasUnseenWriter;
    private boolean isChosen;

    /** Notes a statement on a database. */
    public synchronized void noteStatement(String resource, RowUse use) {
        if (use.reads()) {
            for (String changer : changers) {
                if (!changer.equals(resource)) {
                    guards.add(changer);
                }
            }
        }
        if (use.locks()) {
            guards.add(resource);
        }
        if (use.changes()) {
            changers.add(resource);
        }
        if (use.mayWrite()) {
            writers.add(resource);
        }
    }

    /** Notes a party that may write to any database: a service, or the caller of a joined transaction. */
    public synchronized void noteUnseenWriter() {
        hasUnseenWriter = true;
    }

    /** Notes that the program has chosen the order itself. */
    public synchronized void noteCommitLast() {
        isChosen = true;
    }

    /**
     * Returns the resources to mark before the commit. If several databases write and all are guards, the latest one
     * commits first, because the earlier locks cover its work.
     */
    public synchronized List<String> chooseLast() {
        if (isChosen || writers.size() < 2 && !hasUnseenWriter) {
            return List.of();
        }
        List<String> last = new ArrayList<>(guards);
        last.retainAll(writers);
        if (last.size() > 1 && last.size() == writers.size()) {
            last.removeLast();
        }
        return last;
    }
}
