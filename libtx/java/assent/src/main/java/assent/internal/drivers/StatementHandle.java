package assent.internal.drivers;

import assent.internal.drivers.Faults.Risk;
import assent.internal.rules.sql.Script;
import java.lang.reflect.Method;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;

/** A statement of any kind. It shows the branch each text before the driver gets it. */
final class StatementHandle extends Handle implements Branch.Leftover {
    private final Statement statement;
    private final Script prepared; // null for a plain statement

    // These need the branch's lock.
    private final List<Script> batch = new ArrayList<>(0);
    private Object rows; // the driver's latest result
    private Object guardedRows;

    StatementHandle(Handle parent, Class<?> type, Statement statement, Script prepared) {
        super(parent.branch, parent, type, statement);
        this.statement = statement;
        this.prepared = prepared;
    }

    /** Returns the object for the program. */
    Object open() {
        branch.track(this, root());
        return proxy();
    }

    @Override
    public void closeTarget() throws SQLException {
        statement.close();
    }

    @Override
    Object dispatch(Method method, Object[] arguments) throws SQLException {
        return switch (method.getName()) {
            case "execute", "executeQuery", "executeUpdate", "executeLargeUpdate" -> execute(
                    arguments == null ? prepared() : List.of(branch.scan((String) arguments[0])), method, arguments);
            case "executeBatch", "executeLargeBatch" -> {
                // Note it first, because even a failed batch keeps some of its rows.
                branch.owner().gate().noteChange();
                yield execute(branch.pass(Risk.FETCHES, this::takeBatch), method, null);
            }
            case "addBatch" -> addBatch(method, arguments);
            case "clearBatch" -> branch.pass(Risk.FETCHES, () -> {
                batch.clear();
                return call(method, arguments);
            });
            // Skip the lock, which the running call holds.
            case "cancel" -> branch.isOver() ? null : call(method, arguments);
            case "close" -> branch.tidy(() -> {
                branch.forget(this);
                return call(method, arguments);
            });
            default -> super.dispatch(method, arguments);
        };
    }

    @Override
    Object guard(Object result) {
        if (!(result instanceof ResultSet)) {
            return super.guard(result);
        }
        if (result != rows) {
            rows = result;
            guardedRows = super.guard(result);
        }
        return guardedRows;
    }

    private List<Script> prepared() {
        return prepared == null ? List.of() : List.of(prepared);
    }

    private Object addBatch(Method method, Object[] arguments) throws SQLException {
        Script script = arguments == null ? null : branch.scan((String) arguments[0]);
        return branch.pass(Risk.EXECUTES, () -> {
            call(method, arguments);
            if (script != null || batch.isEmpty()) {
                batch.addAll(script != null ? List.of(script) : prepared());
            }
            return null;
        });
    }

    private List<Script> takeBatch() {
        List<Script> scripts = List.copyOf(batch);
        batch.clear();
        return scripts;
    }

    private Object execute(List<Script> scripts, Method method, Object[] arguments) throws SQLException {
        return branch.execute(scripts, () -> {
            Object result = call(method, arguments);
            if (areWrites(scripts)) {
                noteWrite(result);
            }
            branch.link().wire().noteWarnings(statement::getWarnings);
            return guard(result);
        });
    }

    private static boolean areWrites(List<Script> scripts) {
        for (Script script : scripts) {
            if (!script.isWrite()) {
                return false;
            }
        }
        return !scripts.isEmpty();
    }

    private void noteWrite(Object result) throws SQLException {
        if (showsRows(result)) {
            branch.noteWrite();
            branch.owner().gate().noteChange();
        }
    }

    private boolean showsRows(Object result) throws SQLException {
        return result instanceof Number count && count.longValue() > 0
                || result instanceof int[] counts && Arrays.stream(counts).anyMatch(each -> each > 0)
                || result instanceof long[] largeCounts && Arrays.stream(largeCounts).anyMatch(each -> each > 0)
                || result instanceof ResultSet returned && returned.isBeforeFirst()
                || Boolean.TRUE.equals(result) && statement.getResultSet().isBeforeFirst()
                || Boolean.FALSE.equals(result) && statement.getUpdateCount() > 0;
    }
}
