package assent.adapter;

import assent.internal.backend.Backend;
import assent.internal.backend.Link;
import assent.internal.backend.Txn;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.IdentityHashMap;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BiConsumer;
import java.util.function.UnaryOperator;

/**
 * Executes a statement between two requests of a commit. On PostgreSQL it uses the program's connection, because libtx
 * relies on its refusal. Otherwise it goes past that.
 */
final class Stray {
    private record Plan(String resource, AtomicInteger countdown, String sql, Statement statement) {}

    private volatile Plan plan;

    void plan(String resource, int request, String sql, Statement statement) {
        plan = new Plan(resource, new AtomicInteger(request), sql, statement);
    }

    /** Returns whether the statement has run. */
    boolean finish() {
        boolean hasRun = plan.countdown().get() <= 0;
        plan = null;
        return hasRun;
    }

    Backend wrap(Backend backend) {
        return intercept(Backend.class, backend, (method, arguments) -> { },
                result -> result instanceof Txn txn ? wrap(txn) : result);
    }

    private Txn wrap(Txn txn) {
        Map<Link, Link> links = new IdentityHashMap<>();
        return intercept(Txn.class, txn, (method, arguments) -> {
            if (method.getName().equals("enlist")) {
                links.put((Link) arguments[1], wrap((String) arguments[0], (Link) arguments[1]));
            }
            for (int i = 0; i < method.getParameterCount(); i++) {
                if (arguments[i] instanceof Link link) {
                    arguments[i] = links.get(link);
                }
            }
        }, UnaryOperator.identity());
    }

    private Link wrap(String resource, Link link) {
        return intercept(Link.class, link, (method, arguments) -> {
            Plan now = plan;
            if (method.getName().equals("run") && now != null && now.resource().equals(resource)
                    && now.countdown().decrementAndGet() == 0) {
                execute(now, link);
            }
        }, UnaryOperator.identity());
    }

    private static void execute(Plan plan, Link link) {
        if (link.session().kind() != Link.Kind.POSTGRESQL) {
            link.run(plan.sql(), true);
            return;
        }
        try {
            plan.statement().execute(plan.sql());
        } catch (SQLException refusal) {
            return;
        }
    }

    private static <T> T intercept(
            Class<T> type, T target, BiConsumer<Method, Object[]> before, UnaryOperator<Object> after) {
        return type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, (self, method, args) -> {
            if (method.getName().equals("equals")) {
                return self == args[0];
            }
            before.accept(method, args);
            try {
                return after.apply(method.invoke(target, args));
            } catch (InvocationTargetException e) {
                throw e.getCause();
            }
        }));
    }
}
