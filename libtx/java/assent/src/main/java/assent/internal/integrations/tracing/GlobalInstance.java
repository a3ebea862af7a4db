package assent.internal.integrations.tracing;

import assent.internal.backend.Libraries;
import io.opentelemetry.api.GlobalOpenTelemetry;
import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.context.Context;
import java.lang.reflect.Field;
import java.util.Arrays;
import java.util.concurrent.Callable;

/**
 * Reads OpenTelemetry's global instance without setting it. {@code GlobalOpenTelemetry.get()} installs an empty one if
 * there is none, and the application's own {@code set()} would then throw.
 */
final class GlobalInstance {
    private static final Callable<Boolean> IS_SET = chooseCheck();

    private GlobalInstance() {}

    /** Returns null if there is none yet. */
    static OpenTelemetry find() throws Exception {
        return IS_SET.call() ? GlobalOpenTelemetry.get() : null;
    }

    private static Callable<Boolean> chooseCheck() {
        if (isJavaAgentActive()) {
            return () -> true;
        }
        if (Arrays.stream(GlobalOpenTelemetry.class.getMethods()).anyMatch(m -> m.getName().equals("isSet"))) {
            return GlobalOpenTelemetry::isSet;
        }
        try { // Versions before 1.57, such as Spring Boot 3's, have no public way to ask.
            Field instance = GlobalOpenTelemetry.class.getDeclaredField("globalOpenTelemetry");
            instance.setAccessible(true);
            return () -> instance.get(null) != null;
        } catch (NoSuchFieldException e) {
            throw new IllegalStateException("unknown version of opentelemetry-api; use 1.57 or later", e);
        }
    }

    /** OpenTelemetry's Java agent sets no instance. Unless it is disabled, it replaces get() and the contexts. */
    private static boolean isJavaAgentActive() {
        return Libraries.HAS_OPENTELEMETRY_AGENT
                && Context.current().getClass().getName().startsWith("io.opentelemetry.javaagent.");
    }
}
