package assent.internal.jms;

import jakarta.jms.ConnectionFactory;
import jakarta.jms.Session;
import jakarta.jms.XAConnectionFactory;
import java.lang.reflect.Field;
import java.lang.reflect.InaccessibleObjectException;
import java.lang.reflect.Modifier;
import java.util.Objects;
import java.util.Optional;
import java.util.stream.Stream;

/** Adjusts copies of ActiveMQ Classic's factory. Other factories stay as they are. */
final class ClassicFactories {
    private static final String NO_RECONNECT = "maxReconnectAttempts=0&reconnectSupported=false&priorityBackup=false";

    private ClassicFactories() {}

    /**
     * Replaces Classic's XA factory, which makes only XA sessions, with an ordinary one. If the factory is the
     * program's own subclass, a replacement would lose its behaviour. This method then copies it and sets xaAckMode,
     * which lets its sessions work outside of a branch, but only with AUTO_ACKNOWLEDGE.
     */
    static ConnectionFactory allowLocalUse(ConnectionFactory factory) {
        if (!isClassic(factory)) {
            return factory;
        }
        return copyAsParent(factory)
                .orElseGet(() -> copyWith(factory, "setXaAckMode", int.class, Session.AUTO_ACKNOWLEDGE));
    }

    /** Copies all fields, as the factory's own copy() does, because some settings for TLS have no getter. */
    private static Optional<ConnectionFactory> copyAsParent(ConnectionFactory factory) {
        if (!factory.getClass().getPackageName().equals("org.apache.activemq")) {
            return Optional.empty();
        }
        try {
            Object copy = factory.getClass().getSuperclass().getConstructor().newInstance();
            for (Class<?> type = copy.getClass(); type != Object.class; type = type.getSuperclass()) {
                for (Field field : type.getDeclaredFields()) {
                    if (!Modifier.isStatic(field.getModifiers())) {
                        field.setAccessible(true);
                        field.set(copy, field.get(factory));
                    }
                }
            }
            return Optional.of((ConnectionFactory) copy);
        } catch (ReflectiveOperationException | InaccessibleObjectException e) {
            return Optional.empty();
        }
    }

    /**
     * ◆ Lets "failover:" choose a broker for each new connection, but not repair a lost one. It would replay the open
     * branches, and one of them can then commit although its message is delivered again.
     */
    static XAConnectionFactory forbidReplay(String resource, XAConnectionFactory factory) {
        String url = isClassic(factory) ? (String) get(factory, "getBrokerURL") : "";
        if (url.startsWith("discovery:") || url.startsWith("fanout:")) {
            throw new IllegalArgumentException(resource + ": the transports discovery: and fanout: could duplicate "
                    + "a transaction's messages; list the broker and its backups in a failover: URL");
        }
        if (!url.startsWith("failover:")) {
            return factory;
        }
        // Without parentheses, a query belongs to the last address. Of two equal options, the later one counts.
        String addresses = url.replaceFirst("^failover:(//)?", "");
        String whole = "failover:" + (addresses.startsWith("(") ? addresses : "(" + addresses + ")");
        String separator = whole.indexOf('?', whole.lastIndexOf(')')) < 0 ? "?" : "&";
        return copyWith(factory, "setBrokerURL", String.class, whole + separator + NO_RECONNECT);
    }

    private static boolean isClassic(Object factory) {
        return Stream.<Class<?>>iterate(factory.getClass(), Objects::nonNull, Class::getSuperclass)
                .anyMatch(type -> type.getName().equals("org.apache.activemq.ActiveMQConnectionFactory"));
    }

    private static Object get(Object factory, String method) {
        try {
            return factory.getClass().getMethod(method).invoke(factory);
        } catch (ReflectiveOperationException e) {
            throw explain(method, e);
        }
    }

    @SuppressWarnings("unchecked")
    private static <F> F copyWith(F factory, String setter, Class<?> type, Object value) {
        F copy = (F) get(factory, "copy");
        try {
            copy.getClass().getMethod(setter, type).invoke(copy, value);
            return copy;
        } catch (ReflectiveOperationException e) {
            throw explain(setter, e);
        }
    }

    private static RuntimeException explain(String method, Exception cause) {
        return new IllegalArgumentException("cannot call " + method + "() of ActiveMQ Classic's factory; pass an "
                + "ActiveMQXAConnectionFactory of version 6", cause);
    }
}
