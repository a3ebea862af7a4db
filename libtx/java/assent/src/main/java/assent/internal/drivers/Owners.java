package assent.internal.drivers;

import java.util.Optional;

/** What a wrapped pool needs from its manager. Both methods are about the calling thread. */
public interface Owners {
    /** Returns the thread's transaction even if another thread has ended it, so that its work fails. */
    Optional<? extends Owner> findOwner();

    /** Notes a statement that is about to run outside of a transaction. {@code sql} is null if it is unknown. */
    void noteOutside(String sql);
}
