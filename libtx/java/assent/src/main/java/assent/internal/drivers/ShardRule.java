package assent.internal.drivers;

/** What a client's transactions do when a router's key changes. Until the program chooses, a change is refused. */
public final class ShardRule {
    private volatile boolean stays;
    private volatile boolean follows; // false until the program chooses

    /** Records the program's choice. */
    public void choose(boolean staysInFirstShard) {
        stays = staysInFirstShard;
        follows = !staysInFirstShard;
    }

    /** Returns whether each transaction stays in its first shard. */
    public boolean stays() {
        return stays;
    }

    /** Returns whether the program has asked that its statements follow the key. */
    public boolean follows() {
        return follows;
    }

    /** Returns an error's last sentence, or "" after a choice to follow, as staying would misdirect a transfer. */
    String suggestStaying() {
        return follows ? "" : ". If the key has changed by accident, set assent.shard-change=stay";
    }
}
