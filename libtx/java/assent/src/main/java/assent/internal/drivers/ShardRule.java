package assent.internal.drivers;

import assent.internal.drivers.Router.Choice;
import java.util.concurrent.atomic.AtomicBoolean;

/** What a client's transactions do when a router's key changes. Until the program chooses, they follow and warn. */
public final class ShardRule {
    private final AtomicBoolean isSilent = new AtomicBoolean();
    private volatile boolean stays;
    private volatile boolean follows; // false until the program chooses

    /** Records the program's choice. */
    public void choose(boolean staysInFirstShard) {
        stays = staysInFirstShard;
        follows = !staysInFirstShard;
        isSilent.set(true);
    }

    /** Returns whether each transaction stays in its first shard. */
    public boolean stays() {
        return stays;
    }

    /** Returns an error's last sentence, or "" after a choice to follow, as staying would misdirect a transfer. */
    String suggestStaying() {
        return follows ? "" : ". If the key has changed by accident, set assent.shard-change=stay";
    }

    /** Warns once, because an intended transfer looks the same as a key that was reset by accident. */
    void noteWrite(Choice first, Choice target) {
        if (target.leaves(first) && !isSilent.getAndSet(true)) {
            System.getLogger("assent").log(System.Logger.Level.WARNING, "a transaction began in the shard "
                    + first.describe() + ", and sends a write to " + target.describe() + ", because the router's key "
                    + "has changed. Set assent.shard-change=stay to keep each transaction in its first shard, as "
                    + "Spring does, or assent.shard-change=follow if you intend this. If you create the "
                    + "AssentTransactionManager yourself, call its setShardChange()");
        }
    }
}
