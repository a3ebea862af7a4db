package assent.testing;

import assent.AssentException.Code;
import assent.LockMode;
import assent.NamedLock;
import assent.Options;
import assent.Outcome;
import assent.Stats;
import assent.internal.backend.Backend;
import assent.internal.backend.Errors;
import assent.internal.backend.Recovery;
import assent.internal.backend.Txn;
import assent.internal.backend.XaServer;
import assent.internal.rules.Names;
import assent.testing.TestingAssent.Failure;
import assent.testing.TestingAssent.RemoteStatement;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Queue;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;

/** Stands in for libtx and the coordinators. */
final class StandInBackend implements Backend {
    private static final String ID_PREFIX = "testing-";
    private static final Map<String, Outcome> OUTCOMES = new ConcurrentHashMap<>(); // by id, of all clients

    private record Recorded(String transactionId, RemoteStatement statement) {}

    private final Duration transactionTimeout;
    private final Optional<String> keyName;
    private final Map<String, Recovery> brokers = new ConcurrentHashMap<>();
    private final Counters counters = new Counters();
    private final Queue<Failure> failures = new ConcurrentLinkedQueue<>();
    private final Set<String> voters = ConcurrentHashMap.newKeySet(); // the services whose last answer had a vote
    private final Queue<Recorded> statements = new ConcurrentLinkedQueue<>();

    private StandInBackend(Options options) {
        this.transactionTimeout = options.transactionTimeout();
        this.keyName = options.identity().map(file -> file.getFileName().toString().replaceFirst("\\.key$", ""));
    }

    static StandInBackend open(Options options) {
        TestRun.check();
        return new StandInBackend(options);
    }

    @Override
    public Duration transactionTimeout() {
        return transactionTimeout;
    }

    @Override
    public Txn begin(Duration timeout) {
        String id = ID_PREFIX + UUID.randomUUID();
        noteOutcome(id, Outcome.PENDING);
        counters.noteBegin();
        return new StandInTxn(this, id, null);
    }

    @Override
    public Txn join(String context, Set<String> callers) {
        StandInCall call = StandInCall.join(context, callers);
        return new StandInTxn(this, call.transactionId(), call);
    }

    @Override
    public NamedLock lock(String name, LockMode mode, int waitMs) {
        return LockOwner.takeForThread(this, name, mode, waitMs);
    }

    @Override
    public Outcome outcome(String id) {
        Outcome outcome = OUTCOMES.get(id);
        if (outcome == null) {
            throw Errors.of(id.startsWith(ID_PREFIX) ? Code.NOT_FOUND : Code.INVALID,
                    "outcome of \"" + id + "\": no TestingAssent in this JVM has issued this id");
        }
        return outcome;
    }

    @Override
    public Stats stats() {
        return counters.read();
    }

    @Override
    public void ping() {}

    @Override
    public Recovery recover(String resource, XaServer server) {
        Names.checkName("resource", resource);
        Recovery recovery = new StandInRecovery(brokers);
        if (brokers.putIfAbsent(resource, recovery) != null) {
            throw Errors.duplicateBroker(resource);
        }
        return recovery;
    }

    @Override
    public void close() {}

    static void noteOutcome(String id, Outcome outcome) {
        OUTCOMES.put(id, outcome);
    }

    Optional<String> keyName() {
        return keyName;
    }

    void noteAnswer(String service, boolean hasVote) {
        if (hasVote) {
            voters.add(service);
        } else {
            voters.remove(service);
        }
    }

    boolean isVoter(String service) {
        return voters.contains(service);
    }

    Counters counters() {
        return counters;
    }

    Queue<Failure> failures() {
        return failures;
    }

    void noteStatement(String transactionId, RemoteStatement statement) {
        statements.add(new Recorded(transactionId, statement));
    }

    /** Returns the committed statements, and those of one open transaction. {@code openId} may be null. */
    List<RemoteStatement> listStatements(String openId) {
        return statements.stream()
                .filter(s -> s.transactionId().equals(openId) || OUTCOMES.get(s.transactionId()) == Outcome.COMMITTED)
                .map(Recorded::statement)
                .toList();
    }

    void reset() {
        failures.clear();
        statements.clear();
        voters.clear();
    }
}
