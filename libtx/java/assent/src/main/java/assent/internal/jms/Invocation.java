package assent.internal.jms;

import assent.AssentException;
import assent.internal.drivers.Proxies;
import assent.internal.rules.Causes;
import jakarta.jms.Connection;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.stream.Stream;

/** A call of a wrapped JMS object, which {@link #call} passes on. */
record Invocation(Object target, Method method, Object[] arguments) implements Callable<Object> {
    private static final ClassValue<Class<?>[]> JMS_INTERFACES = new ClassValue<>() {
        @Override
        protected Class<?>[] computeValue(Class<?> type) {
            return listSupertypes(type)
                    .filter(parent -> parent.isInterface() && parent.getPackageName().equals("jakarta.jms"))
                    .distinct()
                    .toArray(Class<?>[]::new);
        }
    };

    interface Handler {
        Object handle(Invocation invocation) throws Exception;
    }

    /** Returns a wrapper with all of the target's JMS interfaces. */
    static Object intercept(Object target, Handler handler) {
        return intercept(target, handler, JMS_INTERFACES.get(target.getClass()));
    }

    static Object intercept(Object target, Handler handler, Class<?>... types) {
        return Proxy.newProxyInstance(Invocation.class.getClassLoader(), types,
                (proxy, method, arguments) -> method.getDeclaringClass() == Object.class
                        ? Proxies.answerAsObject(proxy, target, method, arguments)
                        : handler.handle(new Invocation(target, method, arguments)));
    }

    private static Stream<Class<?>> listSupertypes(Class<?> type) {
        Stream<Class<?>> parents =
                Stream.concat(Stream.ofNullable(type.getSuperclass()), Stream.of(type.getInterfaces()));
        return Stream.concat(Stream.of(type), parents.flatMap(Invocation::listSupertypes));
    }

    /** Returns Assent's reason for a failure, of which the pool only says "System Exception". */
    static Optional<AssentException> findReason(Exception e) {
        return Causes.of(e).stream()
                .filter(AssentException.class::isInstance)
                .map(AssentException.class::cast)
                .findFirst();
    }

    /** Returns an error of Assent as the exception that JMS methods may throw. */
    static JMSException toJms(AssentException error) {
        JMSException thrown = new jakarta.jms.IllegalStateException(error.getMessage());
        thrown.initCause(error);
        return thrown;
    }

    /** Returns an interrupt as that exception, and sets the thread's interrupt again. */
    static JMSException toJms(InterruptedException interrupt) {
        Thread.currentThread().interrupt();
        JMSException thrown = new JMSException("the thread was interrupted while it waited for a message");
        thrown.initCause(interrupt);
        return thrown;
    }

    String name() {
        return method.getName();
    }

    boolean sends() {
        return name().equals("send") || name().equals("publish");
    }

    boolean receives() {
        return name().startsWith("receive");
    }

    boolean movesMessage() {
        return sends() || receives();
    }

    /** Returns the destination that the call names or sends to, or null. */
    Destination findDestination() throws JMSException {
        if (arguments != null && arguments[0] instanceof Destination named) {
            return named;
        }
        return sends() ? ((MessageProducer) target).getDestination() : null;
    }

    @Override
    public Object call() throws Exception {
        return callOn(target);
    }

    Object callOn(Object other) throws Exception {
        try {
            return method.invoke(other, arguments);
        } catch (InvocationTargetException e) {
            if (e.getCause() instanceof Error error) {
                throw error;
            }
            throw e.getCause() instanceof Exception cause ? cause : e;
        }
    }

    /** Makes the call, and wraps its result if that is a connection, session, producer or consumer. */
    Object callAndIntercept(Handler handler) throws Exception {
        Object result = call();
        boolean isWrapped = result instanceof Connection || result instanceof Session
                || result instanceof MessageProducer || result instanceof MessageConsumer;
        return isWrapped ? intercept(result, handler) : result;
    }
}
