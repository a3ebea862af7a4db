package assent.internal.integrations.tracing;

import assent.internal.patches.Libraries;
import assent.internal.patches.Patches;
import io.opentelemetry.api.GlobalOpenTelemetry;
import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.context.Context;
import java.lang.reflect.Field;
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
        if (Patches.hasMethod(GlobalOpenTelemetry.class, "isSet")) {
            return GlobalOpenTelemetry::isSet;
        }
        // Versions before 1.57, such as Spring Boot 3's, have no public way to ask.
        Field instance = Patches.findField(GlobalOpenTelemetry.class, "globalOpenTelemetry", OpenTelemetry.class)
                .orElseThrow(() ->
                        new IllegalStateException("unknown version of opentelemetry-api; use 1.57 or later"));
        return () -> instance.get(null) != null;
    }

    /** Detects OpenTelemetry's Java agent by its contexts. It sets no instance, and replaces get() instead. */
    private static boolean isJavaAgentActive() {
        return Libraries.HAS_OPENTELEMETRY_AGENT
                && Context.current().getClass().getName().startsWith("io.opentelemetry.javaagent.");
    }
}
