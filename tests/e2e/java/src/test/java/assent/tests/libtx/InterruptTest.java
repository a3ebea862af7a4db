package assent.tests.libtx;

import static assent.tests.Bank.OPENING_BALANCE;
import static assent.tests.Stage.A;
import static assent.tests.Stage.B;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.catchThrowable;

import assent.AssentException;
import assent.AssentException.Code;
import assent.NamedLock;
import assent.Outcome;
import assent.tests.Stage;
import jakarta.transaction.SystemException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Executor;
import java.util.concurrent.Phaser;
import java.util.stream.IntStream;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;

class InterruptTest {
    @Nested
    class OnPlatformThreads extends Cases {
        @Override
        Executor threads() {
            return job -> new Thread(job).start();
        }
    }

    @Nested
    class OnVirtualThreads extends Cases {
        @Override
        Executor threads() {
            return Thread::startVirtualThread;
        }
    }

    abstract static class Cases {
        private final Banks banks = new Banks();

        abstract Executor threads();

        @BeforeEach
        void reset() {
            Stage.reset();
        }

        @AfterEach
        void close() {
            banks.close();
        }

        @Test
        void anInterruptDoesNotEndACommit() throws Exception {
            Phaser paused = new Phaser(2);
            Background<Throwable> commit = commitInterrupted(banks, paused);
            paused.arriveAndAwaitAdvance();
            try (Stage.Pause pause = Stage.pauseCoordinator()) {
                paused.arriveAndAwaitAdvance();
                commit.awaitIn("commit").interrupt();
                pause.resume();
            }

            assertThat(commit.get()).isNull();
            assertThat(A.balance(1)).isEqualTo(OPENING_BALANCE - 1);
            assertThat(B.balance(1)).isEqualTo(OPENING_BALANCE + 1);
        }

        @Test
        void anUnknownOutcomeStaysUnknown() throws Exception {
            try (Banks hasty = new Banks(Banks.patient().commitTimeout(Duration.ofSeconds(1)))) {
                Phaser paused = new Phaser(2);
                Background<Throwable> commit = commitInterrupted(hasty, paused);
                paused.arriveAndAwaitAdvance();
                try (Stage.Pause pause = Stage.pauseCoordinator()) {
                    paused.arriveAndAwaitAdvance();
                    Stage.eventually("the commit ends", () -> {
                        commit.interrupt();
                        return commit.isDone();
                    });
                    pause.resume();
                }

                assertThat(commit.get()).isInstanceOf(SystemException.class);
                AssentException error = (AssentException) commit.get().getCause();
                assertThat(error.code()).isEqualTo(Code.IN_DOUBT);
                assertThat(error.isRetryable()).isFalse();
                String id = error.transactionId().orElseThrow();
                long moved = B.settledBalance(1) - OPENING_BALANCE;
                assertThat(A.settledBalance(1)).isEqualTo(OPENING_BALANCE - moved);
                assertThat(banks.assent().outcome(id) == Outcome.COMMITTED).isEqualTo(moved == 1);
            }
        }

        @Test
        void anUnknownOutcomeNamesEveryCoordinator() throws Exception {
            String live = System.getenv("ASSENT_COORDINATORS");
            List<String> addresses = IntStream.rangeClosed(1, 5)
                    .mapToObj(host -> live.replace("127.0.0.1", "127.0.0." + host)).toList();
            try (Banks hasty = new Banks(Banks.patient().coordinators(String.join(",", addresses))
                    .commitTimeout(Duration.ofSeconds(1)))) {
                Phaser paused = new Phaser(2);
                Background<Throwable> commit = commitInterrupted(hasty, paused);
                paused.arriveAndAwaitAdvance();
                try (Stage.Pause pause = Stage.pauseCoordinator()) {
                    paused.arriveAndAwaitAdvance();
                    assertThat(commit.get().getCause()).hasMessageContainingAll(
                            addresses.stream().map(address -> address + " (").toArray(String[]::new));
                    pause.resume();
                }
                assertThat(A.settledBalance(1) + B.settledBalance(1)).isEqualTo(2 * OPENING_BALANCE);
            }
        }

        /** Meets the barrier twice before the commit. The result is the commit's exception, or null. */
        private Background<Throwable> commitInterrupted(Banks client, Phaser barrier) throws Exception {
            return new Background<>(threads(), () -> {
                client.beginTransfer(A, B, 1);
                client.assent().transaction().id(); // The coordinator then logs the outcome.
                barrier.arriveAndAwaitAdvance();
                barrier.arriveAndAwaitAdvance();
                Thread.currentThread().interrupt();
                Throwable error = catchThrowable(client::commit);
                assertThat(Thread.interrupted()).isTrue();
                return error;
            });
        }

        @Test
        void anInterruptEndsAWaitForASession() throws Exception {
            try (Stage.Pause pause = Stage.pauseCoordinator()) {
                assertInterruptEnds("begin", banks::begin);
                pause.resume();
            }
        }

        @Test
        void anInterruptEndsAWaitForALock() throws Exception {
            try (NamedLock held = banks.assent().lock("interrupted")) {
                assertInterruptEnds("lock", () -> banks.assent().lock("interrupted"));
                assertInterruptEnds("lock", () -> banks.tryOut(t -> t.lock("interrupted")));
                held.check();
            }
            banks.assent().lock("interrupted").close();
        }

        @Test
        void anInterruptEndsARemoteStatement() throws Exception {
            assertInterruptEnds("execute", () -> banks.tryOut(t -> t.execute("bank_a", "SELECT pg_sleep(600)")));
        }

        private void assertInterruptEnds(String method, ThrowingCallable wait) throws Exception {
            Background<Throwable> waiter = new Background<>(threads(), () -> {
                Throwable error = catchThrowable(wait);
                assertThat(Thread.interrupted()).isTrue();
                return error instanceof AssentException ? error : error.getCause();
            });
            waiter.awaitIn(method).interrupt();

            assertThat(waiter.get()).hasRootCauseInstanceOf(InterruptedException.class)
                    .isInstanceOfSatisfying(AssentException.class, e -> assertThat(e.isRetryable()).isFalse());
        }
    }
}
