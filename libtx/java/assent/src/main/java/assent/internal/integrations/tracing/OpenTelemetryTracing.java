package assent.internal.integrations.tracing;

import assent.AssentException;
import assent.internal.backend.Trace;
import assent.internal.backend.Txn;
import assent.internal.core.Tracing;
import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.api.common.AttributeKey;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.StatusCode;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Supplier;

/**
 * Makes the spans with OpenTelemetry. It catches all that a tracer throws: otherwise a committed transaction would look
 * failed, and the program might repeat it.
 */
public final class OpenTelemetryTracing implements Tracing {
    private static final String OUTCOME = "assent.outcome";

    private final String version;
    private final AtomicBoolean hasWarned = new AtomicBoolean();
    private volatile OpenTelemetry chosen; // null: the global instance

    /** {@code version} is Assent's. */
    public OpenTelemetryTracing(String version) {
        this.version = version;
    }

    /** Uses this instance instead of the global one. */
    public void use(OpenTelemetry instance) {
        chosen = instance;
    }

    @Override
    public Optional<AssentException> inSpan(String name, Txn txn, Supplier<Optional<AssentException>> commit) {
        Span span = start(name);
        if (span == null) {
            return commit.get();
        }
        try {
            shield(() -> {
                if (span.isRecording()) {
                    txn.keepTrace();
                }
            });
            Optional<AssentException> error = commit.get();
            shield(() -> {
                txn.trace().ifPresent(trace -> describe(span, trace));
                error.ifPresent(e -> markFailed(span, e));
            });
            return error;
        } finally {
            shield(span::end);
        }
    }

    private Span start(String name) {
        try {
            OpenTelemetry instance = chosen != null ? chosen : GlobalInstance.find();
            return instance == null ? null : instance.getTracer("assent", version).spanBuilder(name).startSpan();
        } catch (Throwable e) {
            warn(e);
            return null;
        }
    }

    private static void describe(Span span, Trace trace) {
        if (!trace.id().isEmpty()) {
            span.setAttribute("assent.transaction.id", trace.id());
        }
        span.setAttribute(AttributeKey.stringArrayKey("assent.resources"), trace.resources())
                .setAttribute(OUTCOME, trace.outcome())
                .setAttribute("assent.prepare_us", trace.prepareUs())
                .setAttribute("assent.decide_us", trace.decideUs())
                .setAttribute("assent.finish_us", trace.finishUs());
    }

    /** Overrides libtx's outcome, because the binding may have seen a possible commit that libtx has not. */
    private static void markFailed(Span span, AssentException error) {
        String outcome = switch (error.code()) {
            case IN_DOUBT -> "in_doubt";
            case HEURISTIC -> "heuristic";
            case HAZARD -> "hazard";
            default -> "rolled_back";
        };
        span.setAttribute(OUTCOME, outcome).setAttribute("error.type", outcome).setStatus(StatusCode.ERROR);
    }

    private void shield(Runnable call) {
        try {
            call.run();
        } catch (Throwable e) {
            warn(e);
        }
    }

    private void warn(Throwable error) {
        if (!hasWarned.getAndSet(true)) {
            System.getLogger("assent").log(System.Logger.Level.WARNING,
                    "The tracer has failed, so commits may lack their spans", error);
        }
    }
}
