package assent.internal.integrations.hibernate;

import assent.internal.patches.Patches;
import java.lang.reflect.Field;
import java.util.Optional;
import org.hibernate.Transaction;
import org.hibernate.engine.jdbc.connections.spi.JdbcConnectionAccess;
import org.hibernate.engine.spi.SharedSessionContractImplementor;
import org.hibernate.internal.SessionImpl;
import org.hibernate.resource.jdbc.internal.LogicalConnectionManagedImpl;
import org.hibernate.resource.jdbc.spi.PhysicalConnectionHandlingMode;

/** The private fields of a session that Assent needs. */
final class SessionFields {
    private static final Optional<Field> ACCESS =
            find(SessionImpl.class, "jdbcConnectionAccess", JdbcConnectionAccess.class);
    private static final Optional<Field> ACCESS_COPY = // only in Hibernate 6
            find(LogicalConnectionManagedImpl.class, "jdbcConnectionAccess", JdbcConnectionAccess.class);
    private static final Optional<Field> TRANSACTION =
            find(SessionImpl.class, "currentHibernateTransaction", Transaction.class);
    private static final Optional<Field> MODE =
            find(LogicalConnectionManagedImpl.class, "connectionHandlingMode", PhysicalConnectionHandlingMode.class);

    private SessionFields() {}

    static void tryVersion() throws NoSuchMethodException {
        Patches.require(ACCESS.isPresent() && TRANSACTION.isPresent() && MODE.isPresent(),
                "it lacks the field jdbcConnectionAccess, currentHibernateTransaction or connectionHandlingMode");
        Patches.requireMethods(SessionImpl.class, "isAutoCloseSessionEnabled");
    }

    static void setAccess(SharedSessionContractImplementor session, JdbcConnectionAccess access) {
        set(ACCESS, session, access);
        if (ACCESS_COPY.isPresent()) {
            set(ACCESS_COPY, session.getJdbcCoordinator().getLogicalConnection(), access);
        }
    }

    static void setMode(SharedSessionContractImplementor session, PhysicalConnectionHandlingMode mode) {
        set(MODE, session.getJdbcCoordinator().getLogicalConnection(), mode);
    }

    /** Returns null until somebody has asked the session for its transaction. */
    static Object getTransaction(SharedSessionContractImplementor session) {
        return get(TRANSACTION, session);
    }

    static void setTransaction(SharedSessionContractImplementor session, Object transaction) {
        set(TRANSACTION, session, transaction);
    }

    private static Optional<Field> find(Class<?> type, String name, Class<?> kind) {
        return Optional.ofNullable(type)
                .flatMap(own -> Patches.findField(own, name, kind).or(() -> find(own.getSuperclass(), name, kind)));
    }

    private static Object get(Optional<Field> field, Object owner) {
        try {
            return field.orElseThrow().get(owner);
        } catch (IllegalAccessException e) {
            throw new IllegalStateException("cannot read " + field.get(), e);
        }
    }

    private static void set(Optional<Field> field, Object owner, Object value) {
        try {
            field.orElseThrow().set(owner, value);
        } catch (IllegalAccessException e) {
            throw new IllegalStateException("cannot set " + field.get(), e);
        }
    }
}
