package assent.internal.core;

import assent.Assent;
import assent.AssentException;
import assent.AssentException.Code;
import assent.AssentTransaction;
import assent.LockMode;
import assent.NamedLock;
import assent.Outcome;
import assent.Stats;
import assent.Vote;
import assent.Work;
import assent.internal.backend.Backend;
import assent.internal.backend.Errors;
import assent.internal.backend.Txn;
import assent.internal.drivers.EnlistingDataSource;
import assent.internal.drivers.Owner;
import jakarta.transaction.TransactionManager;
import jakarta.transaction.TransactionSynchronizationRegistry;
import jakarta.transaction.UserTransaction;
import java.time.Duration;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import javax.sql.DataSource;

/** Implements {@link Assent} on any backend. */
public class Client implements Assent {
    private final SharedBackend backend;
    private final Manager manager;
    private final UserTransaction userTransaction;
    private final Registry registry;

    /** Takes over the backend, and makes no spans. */
    public Client(Backend backend) {
        this(backend, Tracing.NONE);
    }

    /** Takes over the backend. */
    public Client(Backend backend, Tracing tracing) {
        this.backend = new SharedBackend(backend);
        this.manager = new Manager(this.backend, tracing);
        this.userTransaction = new UserFacade(manager);
        this.registry = new Registry(manager);
    }

    @Override
    public DataSource dataSource(String resource, DataSource pool) {
        Objects.requireNonNull(resource, "resource");
        Objects.requireNonNull(pool, "pool");
        return new EnlistingDataSource(resource, pool, manager);
    }

    @Override
    public TransactionManager transactionManager() {
        return manager;
    }

    @Override
    public UserTransaction userTransaction() {
        return userTransaction;
    }

    @Override
    public TransactionSynchronizationRegistry synchronizationRegistry() {
        return registry;
    }

    @Override
    public AssentTransaction transaction() {
        return findTransaction().orElseThrow(Manager::explainNoTransaction);
    }

    @Override
    public Optional<AssentTransaction> findTransaction() {
        return Optional.ofNullable(manager.getTransaction());
    }

    /** Returns the backend's side of this thread's transaction. */
    protected final Optional<Txn> findTxn() {
        return manager.findOwner().map(Owner::txn);
    }

    @Override
    public <T, E extends Exception> T retry(int attempts, Work<T, E> work) throws E {
        if (attempts < 1) {
            throw reject(new IllegalArgumentException("attempts is " + attempts + "; pass 1 or more"));
        }
        AssentTransaction current = manager.getTransaction();
        if (current == null) {
            return Retry.run(attempts, work);
        }
        if (current.isJoined()) {
            return work.run();
        }
        throw reject(new IllegalStateException("retry() cannot repeat a part of a transaction; "
                + "call it around the @Transactional method, or before begin()"));
    }

    /** Forbids the commit of the thread's transaction, if it has one. */
    private RuntimeException reject(RuntimeException error) {
        manager.findOwner().ifPresent(owner -> owner.gate().rejectMisuse(error));
        return error;
    }

    @Override
    public Outcome outcome(String id) {
        Objects.requireNonNull(id, "id");
        return backend.use(b -> b.outcome(id));
    }

    @Override
    public NamedLock lock(String name, LockMode mode, Duration wait) {
        manager.findOwner().ifPresent(owner -> {
            AssentException refusal = Errors.of(Code.REFUSED, "Assent.lock() inside a transaction would release \""
                    + name + "\" before the commit; use transaction().lock(), or take the lock before the "
                    + "transaction begins. In a service, lock a row instead, or take the lock in the caller");
            throw owner.gate().reject(refusal);
        });
        return HeldLock.take(backend, name, mode, wait);
    }

    @Override
    public Vote join(String context, Set<String> callers, Work<?, ?> work) {
        return manager.join(Objects.requireNonNull(context, "context"), Set.copyOf(callers), work);
    }

    @Override
    public Stats stats() {
        return backend.stats();
    }

    @Override
    public void ping() {
        backend.use(b -> {
            b.ping();
            return null;
        });
    }

    @Override
    public void close() {
        backend.close();
    }
}
