package assent.internal.drivers;

import assent.internal.patches.Patches;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;
import org.postgresql.core.Query;
import org.postgresql.core.QueryExecutor;
import org.postgresql.core.TransactionState;

/**
 * Replaces the BEGIN that one of pgjdbc's connections sends with a transaction's first statement. The driver's own has
 * no isolation level, and its setter takes a request, and another one to undo.
 */
final class PgjdbcBegin {
    /** The newest Java on which this replaces BEGIN, because later ones warn if a program sets a final field. */
    private static final int NEWEST_JAVA = 25;

    private static final ClassValue<List<Field>> FIELDS = new ClassValue<>() {
        @Override
        protected List<Field> computeValue(Class<?> type) {
            return Stream.of("beginTransactionQuery", "beginReadOnlyTransactionQuery")
                    .flatMap(name -> Patches.findField(type, name, Query.class).stream())
                    .toList();
        }
    };

    private final QueryExecutor executor;
    private final List<Field> fields;
    private final List<Object> originals = new ArrayList<>(2);

    PgjdbcBegin(QueryExecutor executor) {
        this.executor = executor;
        this.fields = FIELDS.get(executor.getClass());
    }

    /**
     * Returns whether the driver may have sent BEGIN as a request of its own, and has no answer yet. Older versions put
     * it into the statement's request. This reads the state's field, because the getter waits for the running call.
     */
    static boolean isUnanswered(QueryExecutor executor) {
        try {
            Field state = executor.getClass().getSuperclass().getDeclaredField("transactionState");
            Method mode = executor.getClass().getDeclaredMethod("updateQueryMode", int.class);
            int simple = QueryExecutor.QUERY_EXECUTE_AS_SIMPLE;
            return state.trySetAccessible() && state.get(executor) == TransactionState.IDLE
                    && mode.trySetAccessible() && mode.invoke(executor, simple).equals(simple);
        } catch (ReflectiveOperationException e) {
            return false;
        }
    }

    /** Replaces the BEGIN, or returns false and changes nothing. The driver must be a tested version. */
    boolean replace(String sql) throws SQLException {
        if (Runtime.version().feature() > NEWEST_JAVA || fields.size() != 2) {
            return false;
        }
        Query query = executor.createSimpleQuery(sql);
        try {
            for (Field field : fields) {
                originals.add(field.get(executor));
                field.set(executor, query);
            }
        } catch (IllegalAccessException e) {
            throw new SQLException("cannot replace pgjdbc's BEGIN", e);
        }
        return true;
    }

    void restore() throws SQLException {
        try {
            for (int i = 0; i < originals.size(); i++) {
                fields.get(i).set(executor, originals.get(i));
            }
        } catch (IllegalAccessException e) {
            throw new SQLException("cannot restore pgjdbc's BEGIN", e);
        }
    }
}
