package assent.internal.integrations.hibernate;

import assent.internal.drivers.Origin;
import assent.internal.drivers.Router.Choice;
import assent.internal.drivers.Shards;
import assent.internal.drivers.Shards.Shard;
import java.sql.SQLException;
import java.util.ArrayDeque;
import java.util.Arrays;
import java.util.Collections;
import java.util.Deque;
import java.util.HashSet;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.function.Consumer;
import org.hibernate.Hibernate;
import org.hibernate.LockMode;
import org.hibernate.Session;
import org.hibernate.collection.spi.PersistentCollection;
import org.hibernate.engine.spi.CollectionEntry;
import org.hibernate.engine.spi.EntityEntry;
import org.hibernate.engine.spi.PersistenceContext;
import org.hibernate.engine.spi.SharedSessionContractImplementor;
import org.hibernate.engine.spi.Status;
import org.hibernate.event.spi.AutoFlushEvent;
import org.hibernate.event.spi.LoadEvent;
import org.hibernate.event.spi.PreInsertEvent;
import org.hibernate.proxy.HibernateProxy;
import org.hibernate.proxy.LazyInitializer;

/**
 * Remembers in which shard a session has loaded or received each entity, and sends the entity's writes there. By the
 * time of a flush, the program has often cleared or changed its choice.
 */
final class EntityOrigins {
    private final SharedSessionContractImplementor session;
    private final SessionConnection state;
    private final Sourcing sourcing;

    private final Map<EntityEntry, Home> homes = new WeakHashMap<>();
    private Home latest = new Home(null, null); // of all entities that are not in `homes`

    // These describe the latest transaction.
    private final Map<EntityEntry, String> refusals = new WeakHashMap<>(); // why an entity must not be written
    private final Map<EntityEntry, Set<Shard>> queried = new WeakHashMap<>(); // other shards that may have its id
    private final Set<Object> cascaded = Collections.newSetFromMap(new IdentityHashMap<>(0)); // new in a flush
    private final Map<Object, Choice> unplaced = new IdentityHashMap<>(0); // new before the session had a shard
    private final Map<LazyInitializer, Reference> references = new WeakHashMap<>();
    private final Set<Shard> written = new HashSet<>();
    private final Deque<Errand> errands = new ArrayDeque<>(1); // the innermost is first
    private boolean isCompleting;
    private int flushes; // counts the nested calls that send delayed work
    private Choice choiceAtFlush;
    private Shard writing; // null until the flush has reached an entity

    /** The origin is null if the pool is not wrapped, and the shard is null outside of a transaction. */
    private record Home(Origin origin, Shard shard) {
        Home(Shard shard) {
            this(shard.lease().origin().orElse(null), shard);
        }
    }

    /** An event that serves an entity of the session. The shard is null unless the work belongs in a known one. */
    private record Errand(Object event, Shard shard, Choice choiceAtStart) {}

    /** The explicit choice under which a lazy reference was made. The shard is null if the session had none yet. */
    private record Reference(Choice choice, Shard shard) {}

    @FunctionalInterface
    private interface Handler {
        void handle(EntityOrigins origins, Object event) throws SQLException;
    }

    EntityOrigins(SharedSessionContractImplementor session, SessionConnection state, Sourcing sourcing) {
        this.session = session;
        this.state = state;
        this.sourcing = sourcing;
    }

    static void install(Events events) {
        events.listen(true, dispatch(EntityOrigins::beforeHandover), Events.HANDOVERS);
        events.listen(true, dispatch(EntityOrigins::beforeCascade), "create-onflush");
        events.listen(true, dispatch((origins, event) -> origins.follow(false)), "load");
        events.listen(false, dispatch(EntityOrigins::afterFind), "load");
        events.listen(true, dispatch(EntityOrigins::afterRow), "post-load");
        events.listen(false, dispatch(EntityOrigins::beforeQuery), "auto-flush");
        events.listen(true, dispatch(EntityOrigins::beforeCallbacks), "flush-entity");
        events.listen(false, dispatch(EntityOrigins::beforeInsert), "pre-insert");
        events.listen(false, dispatch((origins, event) -> origins.endFlush()), "post-insert");
        events.listen(false, dispatch((origins, event) -> origins.beforeWrite(Events.get(event, "getEntity"))),
                "pre-update", "pre-delete");
        events.listen(false, dispatch(EntityOrigins::beforeCollection),
                "pre-collection-recreate", "pre-collection-update", "pre-collection-remove");
        for (String[] names : List.of(Events.HANDOVERS, new String[] {"refresh", "load", "load-collection"})) {
            events.listen(true, dispatch(EntityOrigins::beginErrand), names);
            events.listen(false, dispatch(EntityOrigins::endErrand), names);
        }
    }

    private static Consumer<Object> dispatch(Handler handler) {
        return event -> {
            if (Events.findSession(event) instanceof SharedSessionContractImplementor session
                    && session instanceof Session) {
                SessionConnection.findOrigins(session).ifPresent(origins -> {
                    try {
                        handler.handle(origins, event);
                    } catch (SQLException e) {
                        throw origins.state.convert(e);
                    }
                });
            }
        };
    }

    // For the session's connection

    /** Notes the shard of the session's next statements. */
    void moveTo(Shard shard) {
        moveTo(new Home(shard));
    }

    /** Notes the pool of a statement outside of a transaction. */
    void moveOutside(Optional<Origin> origin) {
        moveTo(new Home(origin.orElse(null), null));
    }

    private void moveTo(Home next) {
        if (next.equals(latest) || !sourcing.isRouted() || !(session instanceof Session)) {
            return;
        }
        boolean isChosen = state.hasOpened(latest.shard());
        for (var pair : context().reentrantSafeEntityEntries()) {
            if (isChosen || isFromDatabase(pair.getValue())) {
                homes.putIfAbsent(pair.getValue(), latest);
            }
        }
        latest = next;
    }

    /** Leaves out what may have entered the session without a statement: cached and reattached entities. */
    private boolean isFromDatabase(EntityEntry entry) {
        boolean mayBeReattached = entry.getLoadedState() == null
                || entry.getStatus() == Status.DELETED
                && !session.getFactory().getSessionFactoryOptions().isJpaBootstrap();
        return entry.isExistsInDatabase() && !mayBeReattached && !entry.getPersister().canReadFromCache();
    }

    void beginFlush() {
        if (flushes++ == 0) {
            choiceAtFlush = sourcing.router().ask();
            writing = null;
        }
    }

    void endFlush() {
        flushes = Math.max(0, flushes - 1);
    }

    boolean isFlushing() {
        return flushes > 0;
    }

    /** Runs the last flush and what follows it. All further work counts as a flush. */
    void complete(Runnable lastWork) {
        flushes = 0;
        beginFlush();
        isCompleting = true;
        try {
            lastWork.run();
        } finally {
            isCompleting = false;
        }
    }

    /** Returns whether Hibernate works for an entity that the session already has, as in a lazy load or cascade. */
    boolean isServingEntity() {
        return !errands.isEmpty();
    }

    /** Returns the shard of the entity that a statement serves, unless the program has made a choice for it. */
    Optional<Shard> overrule(Choice choice, boolean writes) {
        if (errandShard() != null && (isOfErrand(choice) || isOfFlush(choice))) {
            return Optional.of(errandShard()).filter(this::isOpen);
        }
        if (isCompleting && flushes == 1 && sourcing.isRouted() && isOfFlush(choice)) {
            placeLastWork(writes);
        }
        return isOfFlush(choice)
                ? Optional.ofNullable(writing != null ? writing : latest.shard()).filter(this::isOpen)
                : Optional.empty();
    }

    /** Finds the only shard that audit rows and optimistic locks can belong in. No event names their entity. */
    private void placeLastWork(boolean writes) {
        List<Shard> locked = !hasSeveralShards() ? List.of() : Arrays.stream(context().reentrantSafeEntityEntries())
                .map(Map.Entry::getValue)
                .filter(entry -> entry.getLockMode() == LockMode.OPTIMISTIC
                        || entry.getLockMode() == LockMode.OPTIMISTIC_FORCE_INCREMENT)
                .map(entry -> homeOf(entry).shard()).filter(state::hasOpened).toList();
        written.addAll(locked);
        if (written.isEmpty()) {
            return;
        }
        Shards shards = findShards().orElseThrow();
        Optional<Shard> only = shards.all().stream()
                .filter(shard -> written.stream().map(Shard::choice).allMatch(shard.choice()::agreesWith)).findFirst();
        if (only.isPresent()) {
            writing = shards.moveTo(only.get());
        } else if (writes || !locked.isEmpty()) {
            throw state.refuse("a Hibernate session has used several shards, and Assent cannot tell which one gets "
                    + "the audit rows or optimistic locks at the commit. Create an EntityManager for each shard");
        }
    }

    /** Returns false if the program has chosen a shard during the innermost errand, as in a callback. */
    private boolean isOfErrand(Choice choice) {
        Choice start = errands.element().choiceAtStart();
        return !choice.isExplicit() || start.isExplicit() && choice.agreesWith(start);
    }

    private boolean isOfFlush(Choice choice) {
        return isFlushing() && choice.agreesWith(choiceAtFlush) && (choiceAtFlush.isExplicit() || !choice.isExplicit());
    }

    void endTransaction() {
        flushes = 0;
        refusals.clear();
        queried.clear();
        cascaded.clear();
        unplaced.clear();
        references.clear();
        written.clear();
        errands.clear();
    }

    // Entities enter the session

    private void beforeHandover(Object event) throws SQLException {
        Object entity = Events.get(event, "getObject", "getOriginal");
        EntityEntry entry = entryOf(entity);
        state.beforeQueueing(entry == null);
        if (entry == null && sourcing.isRouted() && findShards().isEmpty()) {
            unplaced.put(entity, sourcing.router().ask());
        }
        checkHandedOut(entry, follow(entry == null));
    }

    private void beforeCascade(Object event) {
        Object entity = Events.get(event, "getObject");
        if (hasSeveralShards() && entryOf(entity) == null) {
            cascaded.add(entity);
        }
    }

    private void afterFind(Object event) throws SQLException {
        LoadEvent load = (LoadEvent) event;
        LazyInitializer reference = HibernateProxy.extractLazyInitializer(load.getResult());
        if (reference != null && reference.isUninitialized() && sourcing.router().ask().isExplicit()) {
            references.putIfAbsent(reference, new Reference(sourcing.router().ask(), follow(false)));
        }
        if (!load.isAssociationFetch() && !isFlushing()) {
            EntityEntry entry = entryOf(load.getResult());
            checkHandedOut(entry, follow(false));
            if (entry != null) {
                findShards().flatMap(Shards::doubt).or(state::findTenantConflict)
                        .ifPresent(reason -> refusals.put(entry, reason));
            }
        }
    }

    /** Sends the work for a known entity to its shard, with all that this work loads or cascades to. */
    private void beginErrand(Object event) throws SQLException {
        if (event instanceof LoadEvent load) {
            if (load.isAssociationFetch()) {
                errands.push(new Errand(event, errandShard(),
                        errands.isEmpty() ? null : errands.peek().choiceAtStart()));
            }
            return;
        }
        Object subject = Events.get(event, "getObject", "getOriginal", "getCollection");
        EntityEntry entry = entryOf(subject instanceof PersistentCollection<?> lazy ? lazy.getOwner() : subject);
        if (entry == null || refusals.containsKey(entry)) {
            return;
        }
        Shard home = homeOf(entry).shard();
        boolean isKnown = isOpen(home) && !(mayLeave(home) && state.connect().isReplica(home));
        errands.push(new Errand(event, isKnown ? home : null, sourcing.router().ask()));
        moveToErrand();
    }

    private boolean mayLeave(Shard home) {
        return hasSeveralShards() || sourcing.router().ask().leaves(home.choice());
    }

    private void endErrand(Object event) {
        while (errands.stream().anyMatch(errand -> errand.event() == event)) {
            errands.pop(); // Also drop the inner ones, which an exception has ended.
            moveToErrand();
        }
    }

    private void moveToErrand() {
        if (isOpen(errandShard()) && !isFlushing() && isOfErrand(sourcing.router().ask())) {
            findShards().orElseThrow().moveTo(errandShard());
        }
    }

    private Shard errandShard() {
        return errands.isEmpty() ? null : errands.peek().shard();
    }

    private void afterRow(Object event) throws SQLException {
        EntityEntry entry = entryOf(Events.get(event, "getEntity"));
        if (entry == null) {
            return;
        }
        findShards().flatMap(Shards::reading).filter(shard -> shard != latest.shard())
                .ifPresent(shard -> homes.put(entry, new Home(shard)));
        checkReference(entry).or(state::findTenantConflict).ifPresent(reason -> refusals.put(entry, reason));
    }

    /** Returns why the program may have meant another shard's row than the one that was just loaded. */
    private Optional<String> checkReference(EntityEntry entry) throws SQLException {
        Reference meant =
                references.get(HibernateProxy.extractLazyInitializer(context().getProxy(entry.getEntityKey())));
        Shard home = homeOf(entry).shard();
        Optional<String> doubt = findShards().flatMap(Shards::doubt);
        if (meant == null || home == null) {
            return doubt;
        }
        if (!isOpen(meant.shard())) {
            Origin origin = meant.choice().origin();
            return origin != null && meant.choice().leaves(home.choice()) && !state.connect().mayMirror(origin, home)
                    ? Optional.of(explainReference(entry, meant.choice()))
                    : doubt;
        }
        boolean hasStrayed = meant.shard() != home && !state.connect().isReplica(meant.shard());
        if (!sourcing.router().ask().isExplicit()) {
            return hasStrayed ? Optional.of(explainReference(entry, meant.shard().choice())) : Optional.empty();
        }
        if (hasStrayed) { // Refuse only if both shards have the id, because an association may span databases.
            queried.computeIfAbsent(entry, key -> new HashSet<>()).add(meant.shard());
        }
        return doubt;
    }

    private static String explainReference(EntityEntry entry, Choice meant) {
        return "a Hibernate session has got a lazy reference to " + entry.getPersister().getEntityName() + " in "
                + meant.describe() + ", but has loaded it from another shard. Use the reference while its shard is "
                + "chosen";
    }

    /** Notes the entities that the query would return in place of its own shard's rows with their ids. */
    private void beforeQuery(Object event) throws SQLException {
        Shard shard = follow(false);
        Optional<String> doubt =
                findShards().flatMap(Shards::doubt).filter(any -> sourcing.router().ask().isExplicit());
        if (shard == null || !hasSeveralShards() && doubt.isEmpty()) {
            return;
        }
        Set<String> tables = ((AutoFlushEvent) event).getQuerySpaces();
        for (var pair : context().reentrantSafeEntityEntries()) {
            EntityEntry entry = pair.getValue();
            if (tables != null && !tables.isEmpty()
                    && Arrays.stream(entry.getPersister().getQuerySpaces()).noneMatch(tables::contains)) {
                continue;
            }
            doubt.ifPresent(reason -> refusals.put(entry, reason));
            if (isFromAnother(entry, shard)) {
                queried.computeIfAbsent(entry, key -> new HashSet<>()).add(shard);
            }
        }
    }

    /** Forbids writes to an entity that the program has named while it had chosen another shard. */
    private void checkHandedOut(EntityEntry entry, Shard shard) throws SQLException {
        if (entry != null && shard != null && isFromAnother(entry, shard)) {
            refusals.put(entry, explainTwins(entry, shard));
        }
    }

    private boolean isFromAnother(EntityEntry entry, Shard shard) throws SQLException {
        Shard home = homeOf(entry).shard();
        return home != shard && isOpen(home) && !isFlushing() && !state.connect().isReplica(home)
                && sourcing.router().ask().agreesWith(shard.choice());
    }

    private String explainTwins(EntityEntry entry, Shard other) {
        return "a Hibernate session has got " + entry.getPersister().getEntityName() + " from "
                + homeOf(entry).shard().choice().describe() + ", and cannot tell it from the row with the same id in "
                + other.choice().describe() + ". Call flush() and clear() before you choose another shard, or create "
                + "an EntityManager for each. If the key has changed by accident, set assent.shard-change=stay";
    }

    // Entities are written

    /** Sends the statements of an entity's callbacks to its shard, unless the program has chosen one. */
    private void beforeCallbacks(Object event) throws SQLException {
        if (hasSeveralShards() && isFlushing() && !choiceAtFlush.isExplicit()) {
            Shard home = homeOf(entryOf(Events.get(event, "getEntity"))).shard();
            if (isOpen(home) && !findShards().orElseThrow().isReplica(home)) {
                writeTo(home);
            }
        }
    }

    /** Begins a flush of its own, because an id from the database makes Hibernate send all queued inserts at once. */
    private void beforeInsert(Object event) throws SQLException {
        Object entity = Events.get(event, "getEntity");
        beginFlush();
        if (cascaded.remove(entity) && entryOf(entity) != null) {
            Home home = findParents(((PreInsertEvent) event).getState(), entity);
            homes.put(entryOf(entity), home);
            if (isOpen(home.shard())) {
                state.connect().moveTo(home.shard()); // Move too, because an id from the database replaces the entry.
            }
        }
        beforeWrite(entity);
    }

    /** Returns the home of the entities that a new one refers to, or else the program's choice. */
    private Home findParents(Object[] values, Object entity) throws SQLException {
        List<Home> parents = Arrays.stream(values).map(this::entryOf).filter(Objects::nonNull).map(this::homeOf)
                .distinct().toList();
        if (parents.size() != 1 && !choiceAtFlush.isExplicit()) {
            throw state.refuse("a Hibernate session has used several shards, and none is chosen for a new "
                    + entity.getClass().getName() + ". Call persist() or flush() while its shard is chosen");
        }
        return parents.size() == 1 ? parents.get(0) : new Home(state.connect().follow(choiceAtFlush, true));
    }

    private void beforeCollection(Object event) throws SQLException {
        Object owner = Events.get(event, "getAffectedOwnerOrNull");
        CollectionEntry entry = Events.get(event, "getCollection") instanceof PersistentCollection<?> collection
                ? context().getCollectionEntry(collection)
                : null;
        if (entry == null || entry.getCurrentPersister() == null || !entry.getCurrentPersister().isInverse()
                || entry.getCurrentPersister().hasIndex()) {
            beforeWrite(owner);
        }
    }

    private void beforeWrite(Object entity) throws SQLException {
        EntityEntry entry = entryOf(entity);
        if (refusals.containsKey(entry)) {
            throw state.refuse(refusals.get(entry));
        }
        Shards shards = sourcing.isRouted() && isFlushing() ? state.connect() : null;
        if (shards == null) {
            return;
        }
        for (Shard other : Objects.requireNonNullElse(queried.remove(entry), Set.<Shard>of())) {
            writeTo(other);
            if (!isOpen(other) || entry.getPersister().getDatabaseSnapshot(entry.getId(), session) != null) {
                throw state.refuse(explainTwins(entry, other));
            }
        }
        Home home = homeOf(entry);
        boolean staysHome = isOpen(home.shard())
                && !(choiceAtFlush.leaves(home.shard().choice()) && shards.isReplica(home.shard()));
        writeTo(staysHome ? home.shard() : findNewHome(entry, home, shards));
        written.add(writing);
        Choice earlier = unplaced.remove(entity);
        if (earlier != null && earlier.leaves(writing.choice())
                && (earlier.origin() == null || !shards.mayMirror(earlier.origin(), writing))) {
            throw state.refuse("a Hibernate session has got a new " + entity.getClass().getName() + " while the router "
                    + "led to " + earlier.describe() + ", and would write it to " + writing.choice().describe()
                    + ". Call flush() before you change the choice, or let determineCurrentLookupKey() return null "
                    + "without one");
        }
    }

    /** Returns the shard for an entity from a replica, or from a connection that the session no longer has. */
    private Shard findNewHome(EntityEntry entry, Home home, Shards shards) throws SQLException {
        Optional<Shard> same = shards.all().stream()
                .filter(shard -> !isOpen(home.shard()) && isAt(home, shard)).findFirst();
        if (same.isPresent()) {
            return same.get();
        }
        Shard target = shards.follow(choiceAtFlush, true);
        if (entry == null || home.origin() == null || target.lease().origin().isEmpty() || isAt(home, target)
                || shards.mayMirror(home.origin(), target)) {
            return target;
        }
        String from = home.origin().resource();
        throw state.refuse("a Hibernate session has got " + entry.getPersister().getEntityName() + " from " + from
                + ", and would write it to " + target.choice().describe() + ". Flush while the router chooses the "
                + "entity's own target, or turn spring.jpa.open-in-view off");
    }

    private static boolean isAt(Home home, Shard shard) {
        return home.origin() != null && home.origin().resource().equals(shard.lease().resource().orElse(null))
                && (home.shard() == null || home.shard().choice().leaf() == shard.choice().leaf());
    }

    private void writeTo(Shard shard) {
        if (writing != shard) {
            session.getJdbcCoordinator().executeBatch(); // Send it first, or the next row would join it.
            writing = shard;
        }
    }

    /** Follows the program's choice. Returns null if the session has no connection from a router yet. */
    private Shard follow(boolean writes) throws SQLException {
        Optional<Shards> shards = findShards();
        return shards.isPresent() ? shards.get().choose(writes) : null;
    }

    private Optional<Shards> findShards() {
        return state.findShards().filter(shards -> sourcing.isRouted() && shards.first().isPresent());
    }

    private boolean hasSeveralShards() {
        return findShards().filter(shards -> shards.all().size() > 1).isPresent();
    }

    private boolean isOpen(Shard shard) {
        return findShards().filter(shards -> shards.all().contains(shard)).isPresent();
    }

    private Home homeOf(EntityEntry entry) {
        return homes.getOrDefault(entry, latest);
    }

    private EntityEntry entryOf(Object entity) {
        return entity == null || !Hibernate.isInitialized(entity)
                ? null
                : context().getEntry(Hibernate.unproxy(entity));
    }

    private PersistenceContext context() {
        return session.getPersistenceContextInternal();
    }
}
