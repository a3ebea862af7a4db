package assent.tests.spring;

import static assent.tests.spring.Shop.Accounts.credits;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;
import static org.springframework.transaction.event.TransactionPhase.AFTER_COMMIT;
import static org.springframework.transaction.event.TransactionPhase.AFTER_COMPLETION;
import static org.springframework.transaction.event.TransactionPhase.AFTER_ROLLBACK;
import static org.springframework.transaction.event.TransactionPhase.BEFORE_COMMIT;

import assent.Call;
import assent.Vote;
import jakarta.transaction.RollbackException;
import jakarta.transaction.UserTransaction;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.NestedTransactionNotSupportedException;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Listeners and synchronizations, also in transactions that Spring has not begun. */
class HooksTest extends ShopTestBase {
    private final AtomicInteger afterCommits = new AtomicInteger();

    @Test
    void listenersFollowACommit() {
        service.run(this::creditAndPublish);
        assertThat(listeners.phases).containsExactlyInAnyOrder(BEFORE_COMMIT, AFTER_COMMIT, AFTER_COMPLETION);
    }

    @Test
    void listenersFollowARollback() {
        runAndFail(this::creditAndPublish);
        assertThat(listeners.phases).containsExactlyInAnyOrder(AFTER_ROLLBACK, AFTER_COMPLETION);
    }

    @Test
    void aHookAfterTheCommitSeesItAndCanWrite() {
        service.run(() -> {
            accounts.credit(1);
            afterCommit(() -> {
                assertThat(credits(1)).isEqualTo(ONCE);
                accounts.credit(2);
                service.run(() -> accounts.credit(3));
                runAndFail(() -> accounts.credit(3));
            });
        });
        assertThat(credits(2)).isEqualTo(ONCE);
        assertThat(credits(3)).isEqualTo(ONCE);
    }

    @Test
    void aTransactionExceptionBeforeTheCommitLeavesNoTransactionOpen() {
        assertThatThrownBy(() -> service.run(() -> {
            accounts.credit(1);
            beforeCommit(() -> runWith(Propagation.NESTED, () -> accounts.credit(2)));
        })).isInstanceOf(NestedTransactionNotSupportedException.class);
        assertThat(assent.findTransaction()).isEmpty();
        assertThat(credits(1)).isEqualTo(NONE);
    }

    @Test
    void aHookCanWriteAfterATransactionExceptionBeforeTheCommit() {
        assertThatThrownBy(() -> service.run(() -> {
            accounts.credit(1);
            beforeCommit(this::failInANewTransaction);
            TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                @Override
                public void afterCompletion(int status) {
                    service.run(() -> accounts.credit(2));
                }
            });
        })).isInstanceOf(UnexpectedRollbackException.class);
        assertThat(credits(1)).isEqualTo(NONE);
        assertThat(credits(2)).isEqualTo(ONCE);
    }

    @Test
    void aTransactionExceptionBeforeTheCommitDoomsAUserTransaction() throws Exception {
        assent.userTransaction().begin();
        Throwable failure = catchThrowable(() -> service.run(() -> {
            accounts.credit(1);
            beforeCommit(this::failInANewTransaction);
        }));
        assertThatThrownBy(assent.userTransaction()::commit).isInstanceOf(RollbackException.class);
        assertThat(failure).isInstanceOf(UnexpectedRollbackException.class);
        assertThat(credits(1)).isEqualTo(NONE);
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void hooksWaitForTheEndOfAUserTransaction(boolean commits) throws Exception {
        UserTransaction transaction = assent.userTransaction();
        transaction.begin();
        try {
            service.run(() -> {
                creditAndPublish();
                afterCommit(afterCommits::incrementAndGet);
            });
            assertThat(afterCommits).hasValue(0);
            assertThat(listeners.phases).containsExactly(BEFORE_COMMIT);
        } finally {
            if (commits) {
                transaction.commit();
            } else {
                transaction.rollback();
            }
        }
        assertThat(afterCommits).hasValue(commits ? 1 : 0);
        assertThat(listeners.phases)
                .containsExactlyInAnyOrder(BEFORE_COMMIT, commits ? AFTER_COMMIT : AFTER_ROLLBACK, AFTER_COMPLETION);
        assertThat(credits(1)).isEqualTo(commits ? ONCE : NONE);
    }

    @Test
    void refusesAUserTransactionThatSpringsConnectionsWouldBypass() {
        runWith(Propagation.SUPPORTS, () -> {
            accounts.credit(1);
            assertThatThrownBy(() -> {
                assent.userTransaction().begin();
                assertThatThrownBy(() -> service.run(() -> accounts.credit(2)))
                        .isInstanceOf(IllegalTransactionStateException.class);
                assent.userTransaction().commit();
            }).isInstanceOf(RollbackException.class);
        });
        assertThat(credits(2)).isEqualTo(NONE);
    }

    @Test
    void aServiceRunsListenersBeforeItsVoteAtItsOwnIsolationLevel() {
        service.run(() -> {
            Call call = assent.transaction().call("shop");
            Vote vote = serve(call, () -> service.runSerializable(() -> {
                JdbcTemplate orders = new JdbcTemplate(accounts.orders());
                assertThat(orders.queryForObject("SHOW transaction_isolation", String.class)).isEqualTo("serializable");
                service.runSerializable(() -> beforeCommit(() -> accounts.credit(1)));
            }));
            assertThat(vote.failure()).isEmpty();
            call.accept(vote.text().orElseThrow());
        });
        assertThat(credits(1)).isEqualTo(ONCE);
    }

    @Test
    void aServiceRefusesAListenerThatNeedsTheOutcome() {
        runAndFail(() -> assertThat(serve(assent.transaction().call("shop"), this::creditAndPublish).failure())
                .get().asString().contains("@TransactionalEventListener with the phase AFTER_"));
        assertThat(listeners.phases).doesNotContain(AFTER_COMMIT);
        assertThat(credits(1)).isEqualTo(NONE);
    }

    @Test
    void aServiceRefusesAHookThatIsAddedAtTheLastMoment() {
        runAndFail(() -> assertThat(serve(assent.transaction().call("shop"), () -> {
            accounts.credit(1);
            beforeCommit(() -> afterCommit(afterCommits::incrementAndGet));
        }).failure()).get().asString().contains("never learns the outcome"));
        assertThat(afterCommits).hasValue(0);
        assertThat(credits(1)).isEqualTo(NONE);
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void aServicesNewTransactionForbidsTheCallersRetry(boolean commitsAlone) {
        AtomicInteger runs = new AtomicInteger();
        Throwable failure = catchThrowable(() -> assent.retry(() -> service.run(() -> {
            Call call = assent.transaction().call("shop");
            Propagation propagation = commitsAlone ? Propagation.REQUIRES_NEW : Propagation.REQUIRED;
            call.accept(serve(call, () -> runWith(propagation, () -> accounts.credit(1))).text().orElseThrow());
            if (runs.incrementAndGet() == 1) {
                new JdbcTemplate(accounts.orders()).execute("DO $$ BEGIN RAISE serialization_failure; END $$");
            }
        })));
        assertThat(failure != null).isEqualTo(commitsAlone);
        assertThat(runs).hasValue(commitsAlone ? 1 : 2);
        assertThat(credits(1)).isEqualTo(ONCE);
    }

    private Vote serve(Call call, Runnable handler) {
        Executor stranger = work -> new Thread(null, work, "service", 0, false).start(); // It inherits no retry.
        return CompletableFuture.supplyAsync(() -> assent.join(call.context(), Set.of(), () -> {
            service.run(handler);
            return null;
        }), stranger).join();
    }

    private void failInANewTransaction() {
        runWith(Propagation.REQUIRES_NEW, assent.synchronizationRegistry()::setRollbackOnly);
    }

    private void creditAndPublish() {
        accounts.credit(1);
        context.publishEvent(new Shop.Paid());
    }

    private void beforeCommit(Runnable work) {
        context.publishEvent(work);
    }

    private static void afterCommit(Runnable work) {
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCommit() {
                work.run();
            }
        });
    }
}
