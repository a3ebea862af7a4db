package assent.testing;

import assent.AssentException;
import assent.AssentException.Code;
import assent.LockMode;
import assent.NamedLock;
import assent.Outcome;
import assent.internal.backend.Blame;
import assent.internal.backend.Errors;
import assent.internal.backend.Executed;
import assent.internal.backend.HookCall;
import assent.internal.backend.Link;
import assent.internal.backend.Txn;
import assent.internal.backend.Value;
import assent.internal.rules.Facts;
import assent.internal.rules.Names;
import assent.testing.LocalBranch.Rank;
import assent.testing.TestingAssent.Failure;
import assent.testing.TestingAssent.RemoteStatement;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;

/** A transaction without a coordinator. The manager forbids the commit after an error, so none is remembered here. */
final class StandInTxn implements Txn {
    private static final String PLANNED = "the test has asked for this failure of the commit";

    private final StandInBackend backend;
    private final String id;
    private final StandInCall joinedCall; // null unless this is a service's part
    private final Map<String, LocalBranch> ownBranches = new LinkedHashMap<>(); // by resource
    private final Set<String> remoteResources = new HashSet<>();
    private final Branches allBranches = new Branches();
    private final LockOwner ownLocks;
    private final List<LockOwner> requiredLocks = new ArrayList<>();
    private final List<StandInCall> calls = new ArrayList<>(); // guarded by `this` while `takesCalls`
    private boolean takesCalls = true;
    private boolean hasLocked;
    private boolean abstains;
    private volatile boolean isIdRead;
    private volatile boolean isUnlogged; // It has ended, and the coordinators would have no record of it.
    private volatile AssentException deadlock;
    private volatile String vote;

    StandInTxn(StandInBackend backend, String id, StandInCall joinedCall) {
        this.backend = backend;
        this.id = id;
        this.joinedCall = joinedCall;
        this.ownLocks = LockOwner.forTransaction(backend);
    }

    // The work

    @Override
    public void enlist(String resource, Link link) {
        boolean isBroker = link.session().kind() == Link.Kind.BROKER;
        boolean isFurtherSession = isBroker && ownBranches.get(resource) instanceof BrokerBranch;
        try {
            if (isBroker) {
                checkNotJoined("use the broker " + resource);
            }
            if (!isFurtherSession) {
                checkNewResource(resource);
            }
        } catch (AssentException e) {
            link.release(false);
            throw e;
        }
        LocalBranch branch = LocalBranch.open(resource, link);
        ownBranches.put(isFurtherSession ? resource + "/" + ownBranches.size() : resource, branch);
        allBranches.add(branch);
    }

    @Override
    public Executed execute(String resource, String statement, List<Value> values, boolean watchesWrites) {
        addRemoteResource(resource);
        List<String> texts = values.stream()
                .map(value -> value.data() == null ? null : new String(value.data(), StandardCharsets.UTF_8))
                .toList();
        backend.noteStatement(id, new RemoteStatement(resource, statement, texts));
        return new Executed(new UnknownRows(resource), Optional.empty());
    }

    @Override
    public String export(String resource) {
        checkNotJoined("export a context");
        addRemoteResource(resource);
        return "testing-export-" + UUID.randomUUID();
    }

    @Override
    public void commitLast(String resource) {
        if (ownBranches.containsKey(resource)) {
            ownBranches.get(resource).commitLast();
        } else if (!remoteResources.contains(resource)) {
            throw Errors.of(Code.INVALID, "\"" + resource + "\" cannot commit last, because it has no branch in this "
                    + "transaction; enlist it or execute a statement on it first");
        }
    }

    private void addRemoteResource(String resource) {
        if (!remoteResources.contains(resource)) {
            checkNewResource(resource);
            remoteResources.add(resource);
        }
    }

    private void checkNewResource(String resource) {
        Names.checkName("resource", resource);
        if (ownBranches.containsKey(resource) || remoteResources.contains(resource)) {
            throw Errors.of(Code.INVALID, resource + " has a branch in this transaction already; "
                    + "use either a connection or execute() for it");
        }
        checkBranchCount(ownBranches.size() + remoteResources.size() + 1,
                joinedCall == null ? Facts.MAX_BRANCHES : Facts.MAX_JOINED_BRANCHES);
    }

    private static void checkBranchCount(int count, int limit) {
        if (count > limit) {
            throw Errors.of(Code.REFUSED, "the transaction has more than " + limit + " branches; use fewer resources");
        }
    }

    private void checkNotJoined(String action) {
        if (joinedCall != null) {
            throw Errors.of(Code.REFUSED,
                    "a joined transaction cannot " + action + "; leave that to the caller that began it");
        }
    }

    // Locks

    @Override
    public void lock(String name, LockMode mode, int waitMs) {
        checkNotJoined("use a named lock");
        hasLocked = true;
        try {
            if (!ownLocks.take(name, mode, waitMs)) {
                throw Errors.of(Code.ROLLED_BACK, "lock \"" + name + "\": the wait was interrupted");
            }
        } catch (AssentException e) {
            if (e.code() == Code.DEADLOCK) {
                deadlock = e;
            }
            throw e;
        }
    }

    @Override
    public void requireLock(NamedLock lock) {
        checkNotJoined("use a named lock");
        hasLocked = true;
        LockOwner owner = (LockOwner) lock;
        owner.keep();
        requiredLocks.add(owner);
    }

    @Override
    public Optional<AssentException> check() {
        return Optional.ofNullable(deadlock);
    }

    @Override
    public void interrupt() {
        ownLocks.interrupt();
    }

    // Calls

    @Override
    public synchronized HookCall call(String service) {
        Names.checkName("service", service);
        if (!takesCalls) {
            throw StandInCall.explainClosed();
        }
        if (calls.size() == Facts.MAX_CALLS) {
            throw Errors.of(Code.REFUSED,
                    "a transaction has at most " + Facts.MAX_CALLS + " calls; do more work in each");
        }
        StandInCall call = StandInCall.open(id, backend, service);
        calls.add(call);
        return call;
    }

    @Override
    public void abstain() {
        abstains = true;
    }

    @Override
    public void forbidRetry() {
        joinedCall.forbidRetry();
    }

    @Override
    public synchronized boolean isRetryForbidden() {
        return calls.stream().anyMatch(StandInCall::forbidsRetry);
    }

    private synchronized void closeCalls() {
        takesCalls = false;
        calls.forEach(call -> call.close().ifPresent(allBranches::addAll));
        if (joinedCall != null && isRetryForbidden()) {
            forbidRetry();
        }
    }

    @Override
    public void vote() {
        try {
            collectVotes();
            vote = joinedCall.voteYes(allBranches, allBranches.countWriters() > 0 || !remoteResources.isEmpty()
                    || calls.stream().anyMatch(StandInCall::hasWritten));
        } catch (AssentException e) {
            AssentException error = explain(allBranches.rollBack().orElse(e));
            voteNo(error);
            throw error;
        }
    }

    /** Votes no, and forbids a retry if a nested service has not voted, because that may have committed by itself. */
    private void voteNo(AssentException reason) {
        boolean lacksVote = calls.stream().anyMatch(call -> call.state() == StandInCall.State.VOTELESS);
        vote = joinedCall.voteNo(lacksVote && !reason.mayBeCommitted() ? Code.PROTOCOL : reason.code(), reason);
    }

    @Override
    public String voteText() {
        return vote;
    }

    // The end

    @Override
    public void commit(boolean awaitsBranches) {
        long startNs = System.nanoTime();
        AssentException error = null;
        try {
            collectVotes();
            Failure failure = backend.failures().poll();
            Optional<AssentException> result = failure == null ? commitAsUsual() : Optional.of(simulate(failure));
            error = result.map(this::explain).orElse(null);
        } catch (AssentException e) {
            error = explain(allBranches.rollBack().orElse(e));
            StandInBackend.noteOutcome(id, Outcome.FORGOTTEN);
        } finally {
            releaseLocks();
        }
        backend.counters().noteCommit(error, System.nanoTime() - startNs);
        if (error != null) {
            throw error;
        }
    }

    private void collectVotes() {
        closeCalls();
        calls.stream().min(Comparator.comparing(StandInCall::state)).ifPresent(StandInCall::checkAccepted);
        checkBranchCount(allBranches.size() + remoteResources.size(), Facts.MAX_BRANCHES);
        ownBranches.values().forEach(LocalBranch::vote);
        List<LocalBranch> writers = ownBranches.values().stream().filter(b -> b.rank() != Rank.READER).toList();
        boolean needsLog = isIdRead || hasLocked || joinedCall != null || !calls.isEmpty();
        if (needsLog || writers.size() + remoteResources.size() > 1) { // libtx then commits in two phases.
            writers.forEach(LocalBranch::checkPreparable);
        }
    }

    /**
     * Commits, and notes whether libtx would have logged a decision. It logs none if nothing was written, or if only
     * one resource was written and nobody has read the id.
     */
    private Optional<AssentException> commitAsUsual() {
        long writers = allBranches.countWriters() + remoteResources.size();
        Optional<AssentException> damage = commitBranches();
        if (!hasLocked && calls.isEmpty()) {
            isUnlogged = writers == 0 || writers == 1 && !isIdRead;
            if (writers == 0) {
                StandInBackend.noteOutcome(id, Outcome.FORGOTTEN);
            }
        }
        return damage;
    }

    private Optional<AssentException> commitBranches() {
        Optional<AssentException> damage = allBranches.commit();
        StandInBackend.noteOutcome(id, Outcome.COMMITTED);
        return damage;
    }

    /** Ends the branches as the failure says, and returns its error. */
    private AssentException simulate(Failure failure) {
        AssentException error = switch (failure) {
            case ROLLED_BACK -> Errors.of(Code.ROLLED_BACK, PLANNED);
            case RETRYABLE -> new AssentException(Code.ROLLED_BACK, PLANNED, new Blame("", "", 0, true), "", null);
            case IN_DOUBT_ABORTED, IN_DOUBT_COMMITTED -> Errors.of(Code.IN_DOUBT, PLANNED);
            case HEURISTIC -> allBranches.dropLastBranch(PLANNED);
        };
        if (failure == Failure.IN_DOUBT_COMMITTED || failure == Failure.HEURISTIC) {
            return commitBranches().orElse(error);
        }
        allBranches.rollBack();
        StandInBackend.noteOutcome(id, Outcome.ABORTED);
        return error;
    }

    @Override
    public void rollback(AssentException reason) {
        closeCalls();
        Optional<AssentException> damage = allBranches.rollBack().map(this::explain);
        if (abstains && damage.isEmpty()
                && calls.stream().allMatch(call -> call.state() == StandInCall.State.ACCEPTED && !call.hasWritten())) {
            vote = joinedCall.voteYes(allBranches, false);
        } else if (joinedCall != null) {
            voteNo(damage.orElse(reason));
        } else {
            isUnlogged = true;
            StandInBackend.noteOutcome(id, Outcome.FORGOTTEN);
            releaseLocks();
            backend.counters().noteRollback();
        }
        if (damage.isPresent()) {
            throw damage.get();
        }
    }

    private void releaseLocks() {
        ownLocks.close();
        requiredLocks.forEach(LockOwner::close);
    }

    /** Turns a cause into the error of this transaction's end. */
    private AssentException explain(AssentException cause) {
        if (cause.mayBeCommitted()) {
            return new AssentException(cause.code(), cause.getMessage(), Blame.of(cause), id, cause.getCause());
        }
        return new AssentException(cause.code() == Code.DEADLOCK ? Code.DEADLOCK : Code.ROLLED_BACK,
                "rolled back: " + cause.getMessage(), Blame.of(cause), id, cause.getCause());
    }

    // The rest

    @Override
    public String id() {
        isIdRead = true;
        return isUnlogged ? "" : id;
    }

    /** Returns the id without changing how the transaction commits. */
    String peekId() {
        return id;
    }

    /** Does nothing, because only txadmin would show the name. */
    @Override
    public void setName(String name) {}

    /** Does nothing, because the vote asks the server whether it has written. */
    @Override
    public void noteWrite(Link link) {}

    @Override
    public Optional<String> announce(Link link, String sql) {
        return Optional.empty();
    }
}
