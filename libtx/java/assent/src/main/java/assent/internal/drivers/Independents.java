package assent.internal.drivers;

import assent.internal.backend.Link;
import assent.internal.patches.Libraries;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Wrapper;
import java.util.Iterator;
import java.util.List;

/**
 * Recognizes the libraries that commit their own connections. Only the stack shows them in time: until its commit(),
 * such a connection gets the same calls as one that must take part in the transaction.
 */
public final class Independents {
    private static final StackWalker STACK = StackWalker.getInstance(StackWalker.Option.RETAIN_CLASS_REFERENCE);
    private static final List<String> LIBRARIES = List.of("org.jobrunr.storage.sql.",
            "net.javacrumbs.shedlock.provider.jdbc.", "net.javacrumbs.shedlock.provider.jdbctemplate.");
    private static final List<String> FORWARDERS =
            List.of("assent.internal.", "assent.spring.", "org.springframework.");

    /** Asks for the transaction's connection, which Spring then shares with the program. */
    private static final String SHARER = "org.springframework.jdbc.datasource.DataSourceUtils";

    /** Gives Spring Batch its ids on MySQL. */
    private static final String INCREMENTER = "org.springframework.jdbc.support.incrementer.MySQLMaxValueIncrementer";

    private Independents() {}

    /** Returns whether such a library makes the present call, directly or through Spring, routers and proxies. */
    public static boolean isCaller() {
        return Libraries.HAS_INDEPENDENTS && STACK.walk(frames -> frames
                .dropWhile(frame -> isForwarder(frame.getDeclaringClass()))
                .limit(1)
                .anyMatch(Independents::isLibrary));
    }

    /**
     * Returns whether Spring's incrementer has asked for this connection of a branch. The branch shows the kind of
     * server, which spares PostgreSQL the stack walk.
     */
    static boolean isForIncrementer(Connection enlisted) throws SQLException {
        return Libraries.HAS_SPRING_JDBC
                && enlisted.unwrap(ConnectionHandle.class).branch.link().session().kind() == Link.Kind.MYSQL
                && STACK.walk(frames -> isBorrowedByIncrementer(frames.iterator()));
    }

    /** Returns whether this thread is anywhere inside a call of such a library's storage. */
    static boolean isRunning() {
        return STACK.walk(frames -> frames.anyMatch(frame -> isLibrary(frame) || isIncrementer(frame)));
    }

    /** Accepts only its own getConnection(), because a connection that opens later may be shared by Spring. */
    private static boolean isBorrowedByIncrementer(Iterator<StackWalker.StackFrame> frames) {
        StackWalker.StackFrame callee = frames.next();
        while (frames.hasNext() && isForwarder(callee.getDeclaringClass())) {
            StackWalker.StackFrame caller = frames.next();
            if (isIncrementer(caller)) {
                return callee.getMethodName().equals("getConnection");
            }
            callee = caller;
        }
        return false;
    }

    private static boolean isIncrementer(StackWalker.StackFrame frame) {
        return frame.getDeclaringClass().getName().equals(INCREMENTER);
    }

    private static boolean isLibrary(StackWalker.StackFrame frame) {
        return LIBRARIES.stream().anyMatch(frame.getClassName()::startsWith);
    }

    private static boolean isForwarder(Class<?> type) {
        return Wrapper.class.isAssignableFrom(type) || InvocationHandler.class.isAssignableFrom(type)
                || Proxy.isProxyClass(type)
                || FORWARDERS.stream().anyMatch(type.getName()::startsWith) && !type.getName().equals(SHARER);
    }
}
