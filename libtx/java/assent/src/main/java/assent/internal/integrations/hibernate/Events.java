package assent.internal.integrations.hibernate;

import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import java.util.stream.Collectors;
import org.hibernate.event.service.spi.EventListenerRegistry;
import org.hibernate.event.spi.EventType;

/** Listens to Hibernate's events by name, because their types and base classes differ by version. */
record Events(EventListenerRegistry registry) {
    /** The events by which a program gives a session an entity. Hibernate 7 lacks some. */
    static final String[] HANDOVERS =
            {"create", "merge", "delete", "lock", "replicate", "save", "update", "save-update"};

    private static final ClassValue<Map<String, Method>> GETTERS = new ClassValue<>() {
        @Override
        protected Map<String, Method> computeValue(Class<?> type) {
            return Arrays.stream(type.getMethods()).filter(method -> method.getParameterCount() == 0)
                    .collect(Collectors.toMap(Method::getName, method -> method, (one, bridge) -> one));
        }
    };

    /** Calls the first of these getters that the event has. */
    static Object get(Object event, String... getters) {
        Map<String, Method> known = GETTERS.get(event.getClass());
        try {
            for (String name : getters) {
                if (known.containsKey(name)) {
                    return known.get(name).invoke(event);
                }
            }
            throw new NoSuchMethodException(getters[0]);
        } catch (ReflectiveOperationException e) {
            throw new IllegalStateException("cannot read Hibernate's " + event.getClass().getName(), e);
        }
    }

    /** Returns the event's session, which may be null for a stateless one. */
    static Object findSession(Object event) {
        try {
            return get(event, "getSession");
        } catch (IllegalStateException e) {
            // Hibernate 7 gives a stateless session's collection events no source, and their getter then throws.
            if (e.getCause().getCause() instanceof NullPointerException) {
                return null;
            }
            throw e;
        }
    }

    /** Adds a listener that runs before or after the others. It vetoes nothing, and waits for no commit. */
    void listen(boolean isFirst, Consumer<Object> action, String... names) {
        for (EventType<?> type : EventType.values()) {
            if (List.of(names).contains(type.eventName())) {
                add(type, isFirst, action);
            }
        }
    }

    private <T> void add(EventType<T> type, boolean isFirst, Consumer<Object> action) {
        Class<T> role = type.baseListenerInterface();
        // Give each listener a class of its own, because Hibernate refuses two of one class.
        ClassLoader loader = new ClassLoader(role.getClassLoader()) {};
        T listener = role.cast(Proxy.newProxyInstance(loader, new Class<?>[] {role}, (proxy, method, arguments) -> {
            if (method.getDeclaringClass() == Object.class) {
                return method.getName().equals("equals") ? proxy == arguments[0] : method.invoke(action);
            }
            if (method.getName().startsWith("on") && !method.getName().equals("onAutoPreFlush")) {
                action.accept(arguments[0]);
            }
            return false;
        }));
        if (isFirst) {
            registry.getEventListenerGroup(type).prependListener(listener);
        } else {
            registry.getEventListenerGroup(type).appendListener(listener);
        }
    }
}
