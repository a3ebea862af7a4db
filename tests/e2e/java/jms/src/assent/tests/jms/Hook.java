package assent.tests.jms;

import jakarta.jms.ConnectionFactory;
import jakarta.jms.XAConnection;
import jakarta.jms.XAConnectionFactory;
import jakarta.jms.XASession;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.Set;
import java.util.concurrent.Callable;
import javax.transaction.xa.XAResource;

/** Runs around the calls of a broker's client: its factory, XA connections, XA sessions and XAResources. */
interface Hook {
    Object around(String method, Callable<Object> call) throws Exception;

    static XAConnectionFactory wrap(Broker broker, Hook hook) {
        Object xa = broker.kind.xaFactory(broker.url);
        Object plain = broker.kind.plainFactory(broker.url);
        return (XAConnectionFactory) Proxy.newProxyInstance(Hook.class.getClassLoader(),
                new Class<?>[] {XAConnectionFactory.class, ConnectionFactory.class},
                (proxy, method, arguments) ->
                        hook.invoke(method.getName().contains("XA") ? xa : plain, method, arguments));
    }

    private Object invoke(Object target, Method method, Object[] arguments) throws Exception {
        Object result = around(method.getName(), () -> {
            try {
                return method.invoke(target, arguments);
            } catch (InvocationTargetException e) {
                throw e.getCause() instanceof Exception cause ? cause : e;
            }
        });
        Class<?> type = method.getReturnType();
        if (!Set.of(XAConnection.class, XASession.class, XAResource.class).contains(type)) {
            return result;
        }
        return Proxy.newProxyInstance(Hook.class.getClassLoader(), new Class<?>[] {type},
                (proxy, inner, innerArguments) -> invoke(result, inner, innerArguments));
    }
}
