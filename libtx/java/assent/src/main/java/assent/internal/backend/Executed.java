package assent.internal.backend;

import assent.Rows;
import java.util.Optional;

/**
 * A remote statement's result.
 *
 * @param hasWritten see {@code txn_rows_wrote()}; empty if that is unknown
 */
public record Executed(Rows rows, Optional<Boolean> hasWritten) {}
