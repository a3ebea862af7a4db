package assent.internal.core;

import assent.AssentException;
import assent.internal.backend.Txn;
import java.util.Optional;
import java.util.function.Supplier;

/** Puts a span around each commit. This interface names no class of OpenTelemetry, so it loads without that. */
public interface Tracing {
    /** Makes no spans. */
    Tracing NONE = (name, txn, commit) -> commit.get();

    /** Runs {@code commit}, which ends {@code txn}, exactly once. Returns its error, whatever the tracer does. */
    Optional<AssentException> inSpan(String name, Txn txn, Supplier<Optional<AssentException>> commit);
}
