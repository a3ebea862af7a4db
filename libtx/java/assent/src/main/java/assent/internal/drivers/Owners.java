package assent.internal.drivers;

import java.util.Optional;
import javax.sql.DataSource;

/** What a wrapped pool needs from its manager. */
public interface Owners {
    /** Returns the calling thread's transaction even if another thread has ended it, so that its work fails. */
    Optional<? extends Owner> findOwner();

    /** Returns the calling thread's transaction if that is another client's, and forbids writes on this pool. */
    Optional<? extends Owner> findOwnerBeside(DataSource pool);

    /** Returns what its transactions do when a router's key changes. */
    ShardRule shardRule();
}
