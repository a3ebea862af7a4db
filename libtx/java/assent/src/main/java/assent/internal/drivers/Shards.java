package assent.internal.drivers;

import assent.AssentException;
import assent.AssentException.Code;
import assent.internal.backend.Errors;
import assent.internal.drivers.Profile.Access;
import assent.internal.drivers.Router.Choice;
import assent.internal.drivers.Router.Intent;
import assent.internal.rules.Obstacle;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * The connections that one user has from a router in a transaction. Work follows the program's explicit choice, if the
 * {@link ShardRule} allows that. Otherwise it goes to the first connection, as under a local transaction manager.
 */
public final class Shards {
    private final Router router;
    private final Owners owners;
    private final Owner owner;
    private final User user;
    private final Connection initial;
    private final Choice choiceAtStart;
    private final Connection facade;
    private final List<Shard> open = new ArrayList<>(1);
    private final Map<Object, Profile> frozen = new HashMap<>(0); // The next transaction asks these servers again.
    private Shard first; // null until the first use, before which a lazy proxy has not chosen
    private Shard current;
    private Shard reading; // has the result whose row is being read, or is null
    private String doubt; // null unless the latest choice was unclear

    /** One connection, and the choice that has led to it. */
    public record Shard(Connection connection, Lease lease, Choice choice) {
        @Override
        public boolean equals(Object other) {
            return this == other; // Compare by identity, because a program's proxy may not equal itself.
        }

        @Override
        public int hashCode() {
            return lease.hashCode();
        }
    }

    /** Gets the connections, and learns what happens on them. */
    @FunctionalInterface
    public interface User {
        /** Asks the router for a connection. */
        Connection obtain() throws SQLException;

        /** Returns a connection to its source. */
        default void release(Connection connection) throws SQLException {
            connection.close();
        }

        /** Precedes the first statement on a connection. */
        default void noteOpened(Shard shard) throws SQLException {}

        /** Precedes the work in another shard than the latest. */
        default void noteMove(Shard shard) {}

        /** Returns the shard of delayed work, for which this choice was not made. */
        default Optional<Shard> overrule(Choice choice, boolean writes) {
            return Optional.empty();
        }

        /** May refuse a statement. {@code sql} is empty if the text follows later. */
        default void check(Shard shard, String sql) throws SQLException {}

        /** Returns whether the user needs {@link Shards#reading}. */
        default boolean tracksRows() {
            return false;
        }

        /** Returns whether the user adds the program's separate calls to one batch. */
        default boolean hidesBatches() {
            return false;
        }
    }

    /** Takes the first connection, in the thread's transaction. */
    public Shards(Router router, Owners owners, User user) throws SQLException {
        this.router = router;
        this.owners = owners;
        this.owner = owners.findOwner().orElseThrow();
        this.user = user;
        this.choiceAtStart = router.ask();
        this.initial = user.obtain();
        this.facade = RoutedConnection.create(this, user);
    }

    /** Returns a connection that sends each statement to its shard. */
    public Connection facade() {
        return facade;
    }

    /** Returns the shards that are in use. Do not change the list. */
    public List<Shard> all() {
        return open;
    }

    /** Returns the shard of the first statement. */
    public Optional<Shard> first() {
        return Optional.ofNullable(first);
    }

    /** Returns the shard of the row that is being read. */
    public Optional<Shard> reading() {
        return Optional.ofNullable(reading);
    }

    void setReading(Shard shard) {
        reading = shard;
    }

    /** Returns why the program may have meant another shard for the latest read. */
    public Optional<String> doubt() {
        return Optional.ofNullable(doubt);
    }

    /** Returns the latest connection, without making a lazy proxy choose. */
    Connection peek() {
        return current == null ? initial : current.connection();
    }

    /** Returns the latest shard. The first call makes a lazy proxy choose. */
    public Shard current() throws SQLException {
        if (current == null) {
            Lease lease = Lease.inspect(initial);
            Choice now = router.ask();
            first = new Shard(initial, lease,
                    lease.origin().equals(Optional.ofNullable(now.origin())) ? now : choiceAtStart);
            add(first);
            moveTo(first);
        }
        return current;
    }

    /** Returns the shard for the next statement. */
    public Shard choose(boolean writes) throws SQLException {
        current();
        doubt = null;
        if (owners.findOwner().orElse(null) != owner || open.isEmpty() && LockTimeouts.isRestoring()) {
            return current;
        }
        Choice now = router.ask();
        Optional<Shard> fixed = user.overrule(now, writes);
        return fixed.isPresent() ? fixed.get() : moveTo(follow(now, writes));
    }

    /** Returns whether the program has explicitly chosen another shard than this. */
    boolean hasLeft(Shard shard) {
        return router.ask().partFrom(shard.choice()) == Intent.EXPLICIT;
    }

    /** Returns whether a connection that the router gave now would have other data than this shard. */
    public boolean leadsElsewhere(Shard shard, boolean writes) throws SQLException {
        Choice now = router.ask();
        return now.leaf() != null && !now.agreesWith(shard.choice()) && leavesFirstShard(now)
                && (writes || !isCopy(now, shard));
    }

    /** Returns the shard that the choice leads to, and connects to it if need be. */
    public Shard follow(Choice now, boolean writes) throws SQLException {
        current();
        if (owners.shardRule().stays()) {
            return first;
        }
        Intent intent = now.partFrom(first.choice());
        Shard reader = open.stream().filter(shard -> now.isSecondPoolOf(shard.choice())).findFirst().orElse(current);
        if (intent != Intent.NONE && !writes && isCopy(now, reader)) {
            if (now.origin() != null && !now.agreesWith(reader.choice()) && !mayMirror(now.origin(), reader)) {
                doubt = now.describe() + " is read-only, so a row was read from " + reader.choice().describe()
                        + ", and would be written there. If it is a replica, make its pool read-only. If it is a "
                        + "shard, try again when it takes writes";
            }
            return reader;
        }
        if (intent == Intent.EXPLICIT && !owners.shardRule().follows() && leavesFirstShard(now)) {
            throw owner.gate().reject(Obstacle.refuseSetup("the transaction began in the shard "
                    + first.choice().describe() + ", and the router's key now leads to " + now.describe()
                    + ". Set assent.shard-change=stay to keep each transaction in its first shard, as Spring does, or "
                    + "assent.shard-change=follow if you intend this. If you create the AssentTransactionManager "
                    + "yourself, call its setShardChange(). Without Spring, open a session for each shard"));
        }
        Optional<String> unclear = explainUnclear(intent, now);
        if (unclear.isPresent()) {
            doubt = unclear.get();
            if (writes) {
                throw owner.gate().reject(Obstacle.refuseSetup(doubt));
            }
            intent = Intent.NONE;
        }
        Choice wanted = intent == Intent.NONE ? first.choice() : now;
        Optional<Shard> known = find(wanted);
        if (known.isEmpty() && !wanted.agreesWith(now)) {
            throw refuse("the transaction has used several of the router's targets on " + wanted.describe()
                    + ", and now none is chosen. Choose one for each statement");
        }
        return known.isPresent() ? known.get() : connect(now);
    }

    /** Returns why a key that may mean no choice could also mean another shard than the first. */
    private Optional<String> explainUnclear(Intent intent, Choice now) throws SQLException {
        if (intent == Intent.UNCLEAR && leavesFirstShard(now)) {
            return Optional.of("the transaction began in " + first.choice().describe() + ", and the router now leads "
                    + "to " + now.describe() + ", as it did before anything was chosen, so Assent cannot tell where to "
                    + "write. To show a choice, let determineCurrentLookupKey() return null without one, and name the "
                    + "default shard with setDefaultTargetDataSource()" + owners.shardRule().suggestStaying());
        }
        if (intent == Intent.NONE && owners.shardRule().follows() && now.origin() != null
                && !now.agreesWith(first.choice()) && leavesFirstShard(now) && !profile(now).isReadOnly()) {
            return Optional.of("the transaction began in " + first.choice().describe() + ", and the router's key is "
                    + "now null, which leads to " + now.describe() + ", so Assent cannot tell where to write. Set the "
                    + "key of the shard that you mean, or restore the previous key instead of clearing it");
        }
        return Optional.empty();
    }

    /** Returns false if another target than the first has the same data, because it is its primary or second pool. */
    private boolean leavesFirstShard(Choice choice) throws SQLException {
        return !isReplica(first) && !isAlias(choice, first);
    }

    /** Returns whether the shard is known to be a replica. */
    public boolean isReplica(Shard shard) throws SQLException {
        Profile profile = profile(shard.choice());
        return profile.isReadOnly() && (profile.access() != Access.FROZEN || shard.choice().origin() == null);
    }

    /** Returns whether rows from this pool may be written to the shard, because the pool seems to have its data. */
    public boolean mayMirror(Origin origin, Shard shard) throws SQLException {
        Choice choice = new Choice(List.of(), null, origin);
        return profile(choice).mirrors(profile(shard.choice())) || isAlias(choice, shard);
    }

    /** Returns all connections to their sources. */
    public void close() throws SQLException {
        if (first == null) {
            user.release(initial);
        } else if (!open.isEmpty()) {
            try {
                release(open.get(open.size() - 1));
            } finally {
                close();
            }
        }
    }

    AssentException refuse(String reason) {
        return owner.gate().reject(Errors.of(Code.REFUSED, reason));
    }

    private Optional<Shard> find(Choice choice) {
        return open.stream().filter(shard -> shard.choice().agreesWith(choice)).findFirst();
    }

    /** Returns whether the choice leads to a replica, where a read would miss the transaction's writes. */
    private boolean isCopy(Choice choice, Shard shard) throws SQLException {
        boolean isNew = find(choice).isEmpty();
        return choice.leaf() != null && (isNew && choice.origin() == null || profile(choice).isReadOnly()
                || isNew && isAlias(choice, shard));
    }

    /** Returns whether the choice leads to a second pool for the shard's schema. */
    private boolean isAlias(Choice choice, Shard shard) throws SQLException {
        return choice.origin() != null && !choice.origin().equals(shard.choice().origin())
                && profile(choice).isAliasOf(profile(shard.choice()), choice.isSecondPoolOf(shard.choice()));
    }

    /** Asks a server once. It uses the transaction's own connection if there is one, as the pool may have no other. */
    private Profile profile(Choice choice) throws SQLException {
        Origin origin = choice.origin();
        Object key = List.of(origin == null ? choice.leaf() : origin, owner.isReadOnly());
        Profile profile = frozen.getOrDefault(key, router.profiles().get(key));
        if (profile == null) {
            Optional<Shard> own = origin == null ? find(choice) : findOn(origin);
            try (Connection other = own.isPresent() ? null : borrow(origin)) {
                boolean trustsFlag = !owner.isReadOnly() || other != null && !owner.hasBranch(origin);
                profile = Profile.of(own.map(Shard::connection).orElse(other), trustsFlag);
            } catch (SQLException e) {
                // Note the error for a retry, because no branch has seen it. The program may also read elsewhere.
                if (origin != null && !owner.hasBranch(origin)) {
                    owner.gate().noteError(Faults.explainOpen(origin.resource(), "inspect the server", e));
                }
                throw e;
            }
            (profile.access() == Access.FROZEN ? frozen : router.profiles()).put(key, profile);
        }
        return profile;
    }

    private Connection borrow(Origin origin) throws SQLException {
        return owner.hasBranch(origin)
                ? owner.connect(origin.resource(), origin.pool())
                : origin.pool().getConnection();
    }

    private Optional<Shard> findOn(Origin origin) {
        return open.stream().filter(shard -> origin != null && origin.equals(shard.choice().origin())).findFirst();
    }

    private Shard connect(Choice choice) throws SQLException {
        Optional<Shard> rival = findOn(choice.origin());
        if (rival.isPresent()) {
            release(rival.get()); // Let it clean up first, because both targets would set up the same session.
        }
        Connection connection = user.obtain();
        Shard shard = new Shard(connection, Lease.inspect(connection), choice);
        add(shard);
        return shard;
    }

    private void add(Shard shard) throws SQLException {
        open.add(shard);
        Origin origin = shard.choice().origin();
        if (origin != null && !owner.isReadOnly()) { // Ask a former replica again, because it may have been promoted.
            router.profiles().computeIfPresent(List.of(origin, false),
                    (key, known) -> known.isReadOnly() ? null : known);
        }
        shard.lease().beginReading(owner);
        user.noteOpened(shard);
    }

    /** Makes an open shard the latest one, and returns it. */
    public Shard moveTo(Shard shard) {
        if (shard != current) {
            current = shard;
            user.noteMove(shard);
        }
        return shard;
    }

    private void release(Shard shard) throws SQLException {
        open.remove(shard);
        try {
            shard.lease().finish();
        } catch (SQLException e) {
            System.getLogger("assent").log(System.Logger.Level.DEBUG, "cannot end a read-only transaction", e);
        }
        user.release(shard.connection());
    }
}
