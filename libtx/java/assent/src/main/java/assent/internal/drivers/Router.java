package assent.internal.drivers;

import assent.internal.patches.Patches;
import java.lang.reflect.Method;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import javax.sql.DataSource;

/** Finds out where a data source would lead now, without taking a connection. */
public final class Router {
    private static final String SPRINGS = "org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource";
    private static final Optional<Method> KEY = Patches.findProtected(SPRINGS, "determineCurrentLookupKey");
    private static final Optional<Method> TARGET = Patches.findProtected(SPRINGS, "determineTargetDataSource");
    private static final int MAX_DEPTH = 8;

    private final DataSource source;
    // Has each router's key from the start, before the program chose, unless the router is known to use null for that.
    private final Map<DataSource, Object> idleKeys = new ConcurrentHashMap<>();
    private final Map<Object, Profile> profiles = new ConcurrentHashMap<>();

    /** Whether the program has asked for a target. */
    enum Intent {
        NONE,
        /** The key is the one from the start, so the program may also have cleared its choice. */
        UNCLEAR,
        EXPLICIT
    }

    /** The answer of one router, of several that may be nested. The key and the target may be null. */
    record Step(DataSource router, Object key, Object target, Intent intent) {}

    /**
     * The answers of all routers.
     *
     * @param leaf the data source behind Spring's routers, or null if they have no target
     * @param origin null if the pool is not wrapped
     */
    public record Choice(List<Step> steps, DataSource leaf, Origin origin) {
        /** Returns whether the program has certainly set a key. */
        public boolean isExplicit() {
            return steps.stream().anyMatch(step -> step.intent() == Intent.EXPLICIT);
        }

        /** Returns whether both lead to the same place. */
        public boolean agreesWith(Choice other) {
            return leaf == other.leaf && Objects.equals(origin, other.origin);
        }

        /** Returns whether this leads to another pool that is wrapped as the same resource. */
        boolean isSecondPoolOf(Choice other) {
            return origin != null && other.origin != null && !origin.equals(other.origin)
                    && origin.resource().equals(other.origin.resource());
        }

        /** Returns whether the program may have asked for another place than that of the other choice. */
        public boolean leaves(Choice other) {
            return partFrom(other) != Intent.NONE;
        }

        /** Returns the intent at the router where this choice parts from the other. */
        Intent partFrom(Choice other) {
            for (int i = 0; !agreesWith(other) && i < Math.min(steps.size(), other.steps.size()); i++) {
                if (!Objects.equals(steps.get(i).target(), other.steps.get(i).target())) {
                    return steps.get(i).intent();
                }
            }
            return Intent.NONE;
        }

        /** Names the target in a message. */
        public String describe() {
            return origin == null ? "a pool that is not wrapped" : origin.resource();
        }
    }

    /** Call this while the application starts. A null source never changes its choice. */
    public Router(DataSource source) {
        this.source = source;
        ask().steps().stream().filter(step -> step.key() != null)
                .forEach(step -> idleKeys.put(step.router(), step.key()));
    }

    /** Returns the data source, which may be null. */
    public DataSource source() {
        return source;
    }

    /** Returns this thread's choice. Another router than Spring's has no key, so its wrapped pool stands for one. */
    public Choice ask() {
        List<Step> steps = new ArrayList<>(2);
        DataSource leaf = source;
        for (DataSource router = findSprings(leaf); router != null && steps.size() < MAX_DEPTH;
                router = findSprings(leaf)) {
            leaf = (DataSource) call(TARGET.orElseThrow(), router);
            steps.add(judge(router, call(KEY.orElseThrow(), router), leaf));
        }
        Origin origin = unwrap(leaf, EnlistingDataSource.class) instanceof EnlistingDataSource own
                ? new Origin(own.resource(), own.pool())
                : null;
        if (leaf != null && !(leaf instanceof EnlistingDataSource)) {
            steps.add(judge(leaf, origin, origin));
        }
        return new Choice(steps, leaf, origin);
    }

    /** Returns the cache of what the pools' servers have said about themselves. */
    Map<Object, Profile> profiles() {
        return profiles;
    }

    private Step judge(DataSource router, Object key, Object target) {
        if (key == null) {
            idleKeys.remove(router);
            return new Step(router, null, target, Intent.NONE);
        }
        return new Step(router, key, target, key.equals(idleKeys.get(router)) ? Intent.UNCLEAR : Intent.EXPLICIT);
    }

    private static DataSource findSprings(DataSource source) {
        return KEY.isEmpty() || TARGET.isEmpty() || source instanceof EnlistingDataSource
                ? null
                : (DataSource) unwrap(source, KEY.get().getDeclaringClass());
    }

    private static Object unwrap(DataSource source, Class<?> type) {
        try {
            return source != null && source.isWrapperFor(type) ? source.unwrap(type) : null;
        } catch (SQLException | RuntimeException e) {
            return null; // A router without a default throws if nothing is chosen.
        }
    }

    private static Object call(Method method, DataSource router) {
        try {
            return method.invoke(router);
        } catch (ReflectiveOperationException e) {
            return null; // A router without a default throws if nothing is chosen.
        }
    }
}
