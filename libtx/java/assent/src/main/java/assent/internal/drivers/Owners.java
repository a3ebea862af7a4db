package assent.internal.drivers;

import java.util.Optional;

/** What a wrapped pool needs from its manager. */
public interface Owners {
    /** Returns the calling thread's transaction even if another thread has ended it, so that its work fails. */
    Optional<? extends Owner> findOwner();

    /** Returns what its transactions do when a router's key changes. */
    ShardRule shardRule();
}
