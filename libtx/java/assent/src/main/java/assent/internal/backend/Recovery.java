package assent.internal.backend;

import assent.AssentException;
import java.util.Optional;

/** This program's part in the recovery of one broker. Any thread may use it. */
public interface Recovery {
    /** Returns why the leader refuses this program, if it does. Never waits. */
    Optional<AssentException> findRefusal();

    /** Returns whether the program may prepare a branch. It waits briefly if the leader has never answered. */
    boolean awaitAdmission();

    /** Ends the recovery, and frees the resource's name. A second call does no harm. */
    void close();
}
