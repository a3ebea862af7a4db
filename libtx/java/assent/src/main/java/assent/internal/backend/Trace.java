package assent.internal.backend;

import java.util.List;

/** How a transaction has ended; see {@code struct tx_trace}. */
public record Trace(String id, List<String> resources, String outcome, long prepareUs, long decideUs, long finishUs) {}
