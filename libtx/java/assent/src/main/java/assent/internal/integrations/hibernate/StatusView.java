package assent.internal.integrations.hibernate;

import assent.internal.core.Manager;
import jakarta.transaction.Status;
import jakarta.transaction.TransactionManager;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.util.function.Supplier;
import org.hibernate.engine.transaction.jta.platform.spi.JtaPlatform;

/**
 * Shows a session its transaction as active until somebody marks it for rollback, like a local one. If a deadlock or a
 * lost connection had already marked it, {@code find()} would swallow that error and return null (HHH-12472).
 */
final class StatusView {
    private StatusView() {}

    static JtaPlatform of(JtaPlatform platform) {
        Manager manager = (Manager) platform.retrieveTransactionManager();
        TransactionManager view = override(TransactionManager.class, manager, "getStatus", () -> statusOf(manager));
        return override(JtaPlatform.class, platform, "retrieveTransactionManager", () -> view);
    }

    private static int statusOf(Manager manager) {
        int status = manager.getStatus();
        return status == Status.STATUS_MARKED_ROLLBACK && !manager.findOwner().orElseThrow().gate().isMarked()
                ? Status.STATUS_ACTIVE
                : status;
    }

    private static <T> T override(Class<T> type, T target, String name, Supplier<Object> answer) {
        return type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type},
                (proxy, method, arguments) -> {
                    try {
                        return method.getName().equals(name) ? answer.get() : method.invoke(target, arguments);
                    } catch (InvocationTargetException e) {
                        throw e.getCause();
                    }
                }));
    }
}
